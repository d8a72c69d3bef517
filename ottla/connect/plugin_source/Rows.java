package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Base64;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.source.SourceRecord;
import ottla.connect.Values.Kind;

/**
 * Completes the rows of Debezium's change events.
 *
 * <p>PostgreSQL does not log a large value (TOAST) that an update leaves unchanged, so it is read
 * from the table. If the row is gone by then, the field is left out; the row's deletion follows.
 */
final class Rows {
    interface Connector {
        Database database() throws SQLException;
    }

    /** A commit is in the log before others can see it; with a synchronous standby, long before. */
    private static final long VISIBLE_WITHIN_MS = 60_000;
    /** PostgreSQL's codes for a table and for a column that do not exist. */
    private static final Set<String> DROPPED = Set.of("42P01", "42703");

    private final Connector connector;
    private Object visibleTransaction;

    Rows(Connector connector) {
        this.connector = connector;
    }

    /** Returns the record with its arrays and large values, or null if it must be skipped. */
    SourceRecord completed(SourceRecord record, Struct event) throws SQLException {
        Struct after = event.getStruct("after");
        List<Field> unavailable = after == null ? List.of() : after.schema().fields().stream()
            .filter(field -> ExactTypes.UNAVAILABLE.equals(after.getWithoutDefault(field.name()))).toList();
        if (!unavailable.isEmpty() && !"r".equals(event.get("op")) && record.key() instanceof Struct key) {
            if (read(event.getStruct("source"), key, after, unavailable)) {
                unavailable = List.of();
            } else if ("c".equals(event.get("op"))) {
                return null;  // A row got this key and has lost it again; half a row is of no use.
            }
        } else {
            unavailable = List.of();
        }
        if (unavailable.isEmpty()
                && event.schema().field("after").schema().fields().stream().noneMatch(Rows::isArray)) {
            return record;
        }
        Map<String, SchemaAndValue> rows = new HashMap<>();
        rows.put("before", withArrays(event.schema().field("before").schema(), event.getStruct("before"), List.of()));
        rows.put("after", withArrays(event.schema().field("after").schema(), after, unavailable));
        Struct value = rebuilt(event.schema(), event, rows);
        SchemaAndValue key = record.key() instanceof Struct fields
            ? withArrays(record.keySchema(), fields, List.of())
            : new SchemaAndValue(record.keySchema(), record.key());
        return record.newRecord(record.topic(), record.kafkaPartition(), key.schema(), key.value(),
            value.schema(), value, record.timestamp());
    }

    private boolean read(Struct source, Struct key, Struct row, List<Field> fields) throws SQLException {
        Database database = connector.database();
        awaitVisible(database, source.get("txId"));
        List<String> conditions = new ArrayList<>();
        List<String> parameters = new ArrayList<>();
        for (Field field : key.schema().fields()) {
            String value = String.valueOf(key.getWithoutDefault(field.name()));
            conditions.add(Database.identifier(field.name()) + " = ?");
            parameters.add(kind(field) == Kind.BYTES && !isArray(field)
                ? "\\x" + HexFormat.of().formatHex(Base64.getDecoder().decode(value)) : value);
        }
        String from = " FROM " + Database.identifier(source.getString("schema")) + "."
            + Database.identifier(source.getString("table")) + " WHERE " + String.join(" AND ", conditions);
        List<String> columns = fields.stream().map(field -> Database.identifier(field.name())).toList();
        List<String[]> found;
        try {
            found = database.rows("SELECT " + String.join(", ", columns) + from, parameters.toArray(String[]::new));
        } catch (SQLException error) {
            if (error.getSQLState() != null && DROPPED.contains(error.getSQLState())) {
                return false;  // TableWatch reports the change.
            }
            throw error;
        }
        for (int index = 0; !found.isEmpty() && index < fields.size(); index++) {
            Field field = fields.get(index);
            String text = found.get(0)[index];
            row.put(field, text == null || isArray(field) ? text : Values.scalar(kind(field), text, 0));
        }
        return !found.isEmpty();
    }

    private void awaitVisible(Database database, Object transaction) throws SQLException {
        if (!(transaction instanceof Long id) || transaction.equals(visibleTransaction)) {
            return;
        }
        long deadlineNs = System.nanoTime() + VISIBLE_WITHIN_MS * 1_000_000;
        while (database.isTrue("SELECT true FROM pg_locks WHERE transactionid = ?::xid "
                + "AND mode = 'ExclusiveLock' AND granted", String.valueOf(id & 0xFFFFFFFFL))) {
            if (System.nanoTime() - deadlineNs > 0) {
                throw new SQLException("transaction " + id + " is committed but not visible yet");
            }
            database.value("SELECT pg_sleep(0.01)");
        }
        visibleTransaction = transaction;
    }

    private static SchemaAndValue withArrays(Schema schema, Struct row, List<Field> leftOut) {
        Map<String, SchemaAndValue> changes = new HashMap<>();
        for (Field field : schema.fields()) {
            if (leftOut.contains(field)) {
                changes.put(field.name(), null);
            } else if (isArray(field)) {
                String text = row == null ? null : (String) row.getWithoutDefault(field.name());
                int digits = Integer.parseInt(field.schema().parameters().get(ExactTypes.DIGITS));
                changes.put(field.name(), Values.array(kind(field), text, digits));
            }
        }
        Struct result = rebuilt(schema, row, changes);
        return new SchemaAndValue(result.schema(), row == null ? null : result);
    }

    /** Returns a copy with some fields replaced; a field that maps to null is left out. */
    private static Struct rebuilt(Schema schema, Struct struct, Map<String, SchemaAndValue> changes) {
        SchemaBuilder builder = SchemaBuilder.struct().name(schema.name()).version(schema.version());
        if (schema.isOptional()) {
            builder.optional();
        }
        for (Field field : schema.fields()) {
            SchemaAndValue change = changes.get(field.name());
            if (change != null || !changes.containsKey(field.name())) {
                builder.field(field.name(), change == null ? field.schema() : change.schema());
            }
        }
        Struct result = new Struct(builder.build());
        for (Field field : struct == null ? List.<Field>of() : result.schema().fields()) {
            SchemaAndValue change = changes.get(field.name());
            Object value = change == null ? struct.getWithoutDefault(field.name()) : change.value();
            if (value != null) {
                result.put(field, value);
            }
        }
        return result;
    }

    private static boolean isArray(Field field) {
        return field.schema().parameters() != null && field.schema().parameters().containsKey(ExactTypes.ARRAY);
    }

    private static Kind kind(Field field) {
        Map<String, String> parameters = field.schema().parameters();
        return parameters == null ? Kind.TEXT : Kind.valueOf(parameters.getOrDefault(ExactTypes.KIND, "TEXT"));
    }
}
