package ottla.connect;

import io.debezium.time.Interval;
import java.math.BigDecimal;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.postgresql.util.PGInterval;
import ottla.connect.Values.Kind;

/** Adds generated columns, which PostgreSQL does not log, to a changed row, in the form that a snapshot gives them. */
final class GeneratedColumns {
    private static final Map<String, Kind> KINDS = Map.of("boolean", Kind.BOOLEAN, "smallint", Kind.SMALLINT,
        "integer", Kind.INTEGER, "bigint", Kind.BIGINT, "real", Kind.REAL, "double precision", Kind.DOUBLE);
    private static final Pattern DIGITS = Pattern.compile("\\((\\d)\\)");

    private GeneratedColumns() {}

    /** Whether the connector writes values in the forms that this class knows. */
    static boolean canBeRead(Map<String, String> config) {
        return DeclaredTypes.apply(config) && config.entrySet().containsAll(ExactTypes.MODES.entrySet());
    }

    static String expression(Column column) {
        return Database.identifier(column.name()) + (column.type().equals("money") ? "::numeric" : "");
    }

    /** Returns the row with the missing columns, given the text of each, in the order of all columns. */
    static Struct added(Struct row, List<Column> all, List<Column> missing, String[] texts) throws SQLException {
        SchemaBuilder schema = SchemaBuilder.struct().name(row.schema().name()).optional();
        for (Column column : all) {
            Field field = row.schema().field(column.name());
            if (field != null || missing.contains(column)) {
                schema.field(column.name(), field == null ? schema(column) : field.schema());
            }
        }
        Struct result = new Struct(schema.build());
        for (Field field : row.schema().fields()) {
            result.put(field.name(), row.getWithoutDefault(field.name()));
        }
        for (int index = 0; index < texts.length; index++) {
            result.put(missing.get(index).name(), texts[index] == null ? null : value(missing.get(index), texts[index]));
        }
        return result;
    }

    static Schema schema(Column column) {
        Kind kind = kind(column);
        String declared = column.type().matches("(numeric|money).*")
            ? "decimal" + (column.type().matches("numeric\\(\\d+,\\d+\\)") ? column.type().substring("numeric".length()) : "")
            : column.type().matches("jsonb?|uuid") ? column.type().replace("jsonb", "json")
            : isInterval(column) ? "interval" : ExactTypes.declared(kind, column.typeId());
        SchemaBuilder schema = SchemaBuilder.type(column.isArray() ? Schema.Type.STRING : Values.schema(kind).type()).optional()
            .parameter(ExactTypes.KIND, kind.name()).parameter(ExactTypes.DECLARED, declared)
            .parameter(ExactTypes.DIGITS, String.valueOf(digits(column)));
        return (column.isArray() ? schema.parameter(ExactTypes.ARRAY, "true") : schema).build();
    }

    static Object value(Column column, String text) throws SQLException {
        if (isInterval(column)) {
            PGInterval parts = new PGInterval(text);
            return Interval.toIsoString(parts.getYears(), parts.getMonths(), parts.getDays(), parts.getHours(),
                parts.getMinutes(), BigDecimal.valueOf(parts.getSeconds()));
        }
        return column.isArray() ? text : Values.scalar(kind(column), text, digits(column));
    }

    private static boolean isInterval(Column column) {
        return column.type().startsWith("interval") && !column.isArray();
    }

    private static Kind kind(Column column) {
        return KINDS.getOrDefault(column.type(), ExactTypes.kind(column.typeId()));
    }

    private static int digits(Column column) {
        Matcher found = DIGITS.matcher(column.type());
        return found.find() ? Integer.parseInt(found.group(1)) : 6;
    }
}
