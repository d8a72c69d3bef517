package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.header.Header;
import org.apache.kafka.connect.source.SourceRecord;
import ottla.connect.Values.Kind;

/**
 * Completes and masks the rows of Debezium's change events.
 *
 * <p>PostgreSQL does not log a large value (TOAST) that an update leaves unchanged, or a generated
 * column, so it is read from the table. If the row is gone by then, the field is left out; the row's deletion follows.
 */
final class Rows {
    interface Connector {
        Database database() throws SQLException;
    }

    /** A commit is in the log before others can see it; with a synchronous standby, long before. */
    private static final long VISIBLE_WITHIN_MS = 60_000;

    /** A row after a change, or null after a deletion, with the fields whose values could not be read. */
    record Row(Struct after, List<String> leftOut, boolean wasRead) {}

    /** {@code schema} is that of the record's row, with arrays still as text. */
    record Written(SourceRecord record, Schema schema) {}

    private final Connector connector;
    private Object visibleTransaction;

    Rows(Connector connector) {
        this.connector = connector;
    }

    /** Returns the row with its large values and those of these columns that are generated, or null if it is skipped. */
    Row read(SourceRecord record, List<Column> columns) throws SQLException {
        Struct event = (Struct) record.value();
        Struct after = event.getStruct("after");
        if (after == null || "r".equals(event.get("op"))) {
            return new Row(after, List.of(), false);
        }
        List<Field> large = after.schema().fields().stream()
            .filter(field -> ExactTypes.UNAVAILABLE.equals(after.getWithoutDefault(field.name()))).toList();
        List<Column> generated = columns.stream()
            .filter(column -> column.isGenerated() && after.schema().field(column.name()) == null).toList();
        if (large.isEmpty() && generated.isEmpty()) {
            return new Row(after, List.of(), false);
        }
        List<String> wanted = new ArrayList<>(large.stream().map(field -> Database.identifier(field.name())).toList());
        generated.forEach(column -> wanted.add(GeneratedColumns.expression(column)));
        String[] texts = record.key() instanceof Struct key ? select(event.getStruct("source"), key, wanted) : null;
        if (texts == null) {
            // If a row got this key and has lost it again, half a row is of no use.
            return "c".equals(event.get("op")) && !large.isEmpty() ? null
                : new Row(after, large.stream().map(Field::name).toList(), false);
        }
        for (int index = 0; index < large.size(); index++) {
            Field field = large.get(index);
            after.put(field, texts[index] == null || isArray(field) ? texts[index] : Values.scalar(kind(field), texts[index], 0));
        }
        return new Row(generated.isEmpty() ? after : GeneratedColumns.added(
            after, columns, generated, Arrays.copyOfRange(texts, large.size(), texts.length)), List.of(), true);
    }

    /** Returns the record with this row, with its masks, and with arrays as lists. */
    static Written written(SourceRecord record, Row row, Map<String, Mask> masks) {
        Struct event = (Struct) record.value();
        Schema logged = event.schema().field("after").schema();
        Schema schema = row.after == null ? logged : row.after.schema();
        if (masks.isEmpty() && row.leftOut.isEmpty() && row.after == event.get("after")
                && schema.fields().stream().noneMatch(Rows::isArray)) {
            return new Written(record, schema);
        }
        SchemaAndValue after = masked(schema, row.after, masks);
        Map<String, SchemaAndValue> rows = new HashMap<>();
        rows.put("before", withArrays(masked(logged, event.getStruct("before"), masks), List.of()));
        rows.put("after", withArrays(after, row.leftOut));
        Struct value = rebuilt(event.schema(), event, rows);
        SchemaAndValue key = record.key() instanceof Struct fields
            ? withArrays(masked(record.keySchema(), fields, masks), List.of())
            : new SchemaAndValue(record.keySchema(), record.key());
        SourceRecord result = record.newRecord(record.topic(), record.kafkaPartition(), key.schema(), key.value(),
            value.schema(), value, record.timestamp());
        // When a row's key changes, each of its two records has the other's key in a header.
        result.headers().apply(header -> header.value() instanceof Struct other
            ? masked(other, header, masks) : header);
        return new Written(result, after.schema());
    }

    /** Returns the event with another row after its change. */
    static Struct withRow(Struct event, Struct after) {
        return rebuilt(event.schema(), event, Map.of("after", new SchemaAndValue(after.schema(), after)));
    }

    private static Header masked(Struct key, Header header, Map<String, Mask> masks) {
        SchemaAndValue masked = masked(key.schema(), key, masks);
        return header.with(masked.schema(), masked.value());
    }

    private static SchemaAndValue masked(Schema schema, Struct row, Map<String, Mask> masks) {
        Map<String, SchemaAndValue> changes = new HashMap<>();
        masks.forEach((name, mask) -> {
            if (schema.field(name) != null) {
                changes.put(name, mask.kind() == Mask.Kind.EXCLUDE ? null : new SchemaAndValue(
                    Schema.OPTIONAL_STRING_SCHEMA, row == null ? null : mask.apply(row.getWithoutDefault(name))));
            }
        });
        return changed(schema, row, changes);
    }

    /** Returns the text of these expressions for the row with this key, or null if it is gone. */
    private String[] select(Struct source, Struct key, List<String> expressions) throws SQLException {
        awaitVisible(source);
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
        List<String[]> found = connector.database()
            .rows("SELECT " + String.join(", ", expressions) + from, parameters.toArray(String[]::new));
        return found.isEmpty() ? null : found.get(0);
    }

    /** Waits until queries see the transaction of a change. */
    void awaitVisible(Struct source) throws SQLException {
        Database database = connector.database();
        Object transaction = source.get("txId");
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

    private static SchemaAndValue withArrays(SchemaAndValue given, List<String> leftOut) {
        Schema schema = given.schema();
        Struct row = (Struct) given.value();
        Map<String, SchemaAndValue> changes = new HashMap<>();
        for (Field field : schema.fields()) {
            if (leftOut.contains(field.name())) {
                changes.put(field.name(), null);
            } else if (isArray(field)) {
                String text = row == null ? null : (String) row.getWithoutDefault(field.name());
                int digits = Integer.parseInt(field.schema().parameters().get(ExactTypes.DIGITS));
                changes.put(field.name(), Values.array(kind(field), text, digits));
            }
        }
        return changed(schema, row, changes);
    }

    private static SchemaAndValue changed(Schema schema, Struct row, Map<String, SchemaAndValue> changes) {
        if (changes.isEmpty()) {
            return new SchemaAndValue(schema, row);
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
