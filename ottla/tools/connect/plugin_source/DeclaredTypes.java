package ottla.connect;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;

/**
 * Makes the header that tells readers the types of a row's columns; ottla/common/record/declared_types.py
 * defines it. The types come from the row's own schema, so they are right across ALTER TABLE.
 */
final class DeclaredTypes {
    static final String HEADER = "ottla.types";
    static final String SETTING = "ottla.declare.types";
    private static final String PROPAGATE = "datatype.propagate.source.type";
    private static final Map<String, String> BY_SCHEMA_NAME = Map.of(
        "io.debezium.data.Json", "json", "io.debezium.data.Uuid", "uuid", "io.debezium.time.Interval", "interval");

    private record Known(Schema schema, String header) {}

    private final Map<String, Known> byTopic = new HashMap<>();

    /** Whether the header is wanted, and the records are the plain rows that it describes. */
    static boolean apply(Map<String, String> config) {
        return Boolean.parseBoolean(config.get(SETTING)) && "row".equals(config.get("transforms"))
            && isPlainJson("key", config) && isPlainJson("value", config);
    }

    private static boolean isPlainJson(String part, Map<String, String> config) {
        String converter = part + ".converter";
        Map<String, String> settings = config.containsKey(converter) ? config : WorkerSettings.get();
        return settings.getOrDefault(converter, "").endsWith("JsonConverter")
            && "false".equalsIgnoreCase(settings.get(converter + ".schemas.enable"));
    }

    /** Makes Debezium mark the columns of type money, and no others: their schema is that of text. */
    static void markMoney(Database database, Map<String, String> debezium) throws SQLException {
        debezium.remove("column.propagate.source.type");
        debezium.put(PROPAGATE, database
            .rows("SELECT typname FROM pg_type WHERE typoutput = 'cash_out'::regproc").stream()
            .map(row -> ".+\\.\"?" + Selection.literal(row[0]) + "\"?").collect(Collectors.joining(",")));
    }

    String header(String topic, Schema row) {
        Known known = byTopic.get(topic);
        if (known == null || !known.schema().equals(row)) {
            StringJoiner header = new StringJoiner(",", "{", "}");
            for (Field field : row.fields()) {
                Map<String, String> parameters = field.schema().parameters() == null ? Map.of() : field.schema().parameters();
                String type = type(field.schema(), parameters);
                if (type != null) {
                    boolean isArray = parameters.containsKey(ExactTypes.ARRAY);
                    header.add(quoted(field.name()) + ":" + (isArray ? "[" + quoted(type) + "]" : quoted(type)));
                }
            }
            known = new Known(row, header.toString());
            byTopic.put(topic, known);
        }
        return known.header();
    }

    /** Returns null if every value shows the type, or if the column is not in a documented form. */
    private static String type(Schema schema, Map<String, String> parameters) {
        if (parameters.containsKey(ExactTypes.DECLARED)) {
            return parameters.get(ExactTypes.DECLARED);
        } else if (schema.name() != null) {
            return BY_SCHEMA_NAME.get(schema.name());
        }
        boolean isMoney = parameters.containsKey("__debezium.source.column.type");
        return switch (schema.type()) {
            case FLOAT32 -> "float";
            case FLOAT64 -> "double";
            case STRING -> isMoney ? "decimal" : schema.isOptional() ? "text" : null;
            case BOOLEAN -> schema.isOptional() ? "boolean" : null;
            case INT16, INT32, INT64 -> schema.isOptional() ? "bigint" : null;
            default -> null;
        };
    }

    private static String quoted(String text) {
        return '"' + Pattern.compile("[\"\\\\\\p{Cntrl}]").matcher(text)
            .replaceAll(found -> "\\\\u%04x".formatted((int) found.group().charAt(0))) + '"';
    }
}
