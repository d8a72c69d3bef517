package ottla.connect;

import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Schema;

/** A selected table with its columns, and with their masks by name. */
record Followed(Table table, Shape shape, List<Column> columns, Map<String, Mask> masks) {
    List<Column> key() {
        return table.hasRowIds() ? List.of(RowIds.COLUMN) : shape.keyNumbers().stream()
            .flatMap(number -> columns.stream().filter(column -> column.number() == number)).toList();
    }

    /** Whether the table has a column for each field of these rows. */
    boolean explains(Schema row) {
        return columns.stream().map(Column::name).toList()
            .containsAll(row.fields().stream().map(field -> field.name()).toList());
    }

    /** Returns why the masks cannot be applied, with the remedy; null if they can. */
    String problem() {
        return key().stream().map(Column::name)
            .filter(name -> masks.containsKey(name) && masks.get(name).kind() != Mask.Kind.HASH).findFirst()
            .map(name -> "has the hidden column " + name + " in its primary key, which only a hash keeps unique "
                + "(use column.mask.hash.v2.SHA-256.with.salt.SALT for it)")
            .orElse(null);
    }
}
