package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Gives a key to the rows of a table that has none, so that its topic is a copy like any other.
 *
 * <p>Two such rows may be equal, so an inserted row gets a new id. The log does not say which id an updated or
 * deleted row had, so the table is then copied again, by {@link RowIdReader}.
 */
final class RowIds {
    /** ottla/common/record/captured_tables.py has its name too. No real column has its number. */
    static final Column COLUMN = new Column(Short.MAX_VALUE, "_ottla_row", "text", 25, false);
    private static final Schema KEY = SchemaBuilder.struct().field(COLUMN.name(), Schema.STRING_SCHEMA).build();
    /** The application's statements wait behind the one that needs the lock. */
    private static final String LOCK_TIMEOUT = "20ms";

    private RowIds() {}

    static boolean areSupported(Map<String, String> config) {
        return GeneratedColumns.canBeRead(config) && SnapshotRequest.obstacles(config).isEmpty();
    }

    /** PostgreSQL rejects UPDATE and DELETE in a published table without a key, unless it may log whole rows. */
    static void logWholeRows(Database database, Table table) throws SQLException {
        List<String> statements = new ArrayList<>(List.of("SELECT set_config('lock_timeout', '" + LOCK_TIMEOUT + "', true)"));
        database.rows("SELECT oid::regclass FROM pg_class WHERE oid = ANY (?::oid[]) AND relreplident <> 'f'",
            Table.ids(List.of(table))).forEach(row -> statements.add("ALTER TABLE ONLY " + row[0] + " REPLICA IDENTITY FULL"));
        database.run(String.join("; ", statements));
    }

    static Struct key(String id) {
        return new Struct(KEY).put(COLUMN.name(), id);
    }

    static boolean isIn(SourceRecord record) {
        return record.keySchema() == KEY;
    }

    /** Its position in the log keeps the index of a copy compact, but several rows can have the same. */
    static Struct newKey(SourceRecord insertion) {
        return key("%016x-%016x".formatted(Events.position(insertion), ThreadLocalRandom.current().nextLong()));
    }

    /** Returns the record with this key, which is also the last field of its row. */
    static SourceRecord identified(SourceRecord record, Struct key) {
        Struct event = (Struct) record.value();
        Struct row = event.getStruct("after");
        SchemaBuilder schema = SchemaBuilder.struct().name(row.schema().name()).optional();
        row.schema().fields().forEach(field -> schema.field(field.name(), field.schema()));
        Struct after = new Struct(schema.field(COLUMN.name(), Schema.STRING_SCHEMA).build());
        for (Field field : row.schema().fields()) {
            after.put(field.name(), row.getWithoutDefault(field.name()));
        }
        Struct value = Rows.withRow(event, after.put(COLUMN.name(), key.get(COLUMN.name())));
        return record.newRecord(record.topic(), null, KEY, key, value.schema(), value, record.timestamp());
    }
}
