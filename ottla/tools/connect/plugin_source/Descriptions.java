package ottla.connect;

import com.fasterxml.jackson.databind.json.JsonMapper;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.connect.source.SourceRecord;
import ottla.connect.TableWatch.Cause;

/** Tells readers the columns of each table, and whether its topic is complete; see ottla/common/record/captured_tables.py. */
final class Descriptions {
    static final String TOPIC = "connect-tables";
    static final String HEADER = "ottla.table";
    private static final Map<String, String> PARTITION = Map.of("ottla", "descriptions");
    private static final JsonMapper JSON = new JsonMapper();

    private record Header(Followed table, long version, boolean isSuperseded, String text) {}

    private final Map<String, String> config;
    private final TableWatch watch;
    private final List<Pattern> included;
    private final Map<String, Map<String, Object>> written = new HashMap<>();
    private final Map<String, Header> headers = new HashMap<>();

    Descriptions(Map<String, String> config, TableWatch watch) {
        this.config = config;
        this.watch = watch;
        included = Selection.entries(config, "column.include.list").stream()
            .map(entry -> Pattern.compile(entry, Pattern.CASE_INSENSITIVE)).toList();
    }

    /** Appends the descriptions that have changed. */
    void write(List<SourceRecord> records, boolean isInitialRunning) {
        Set<String> names = new TreeSet<>(watch.known().keySet());
        names.addAll(written.keySet());
        watch.staleTables().stream().filter(watch::isDropped).forEach(names::add);
        for (String name : names) {
            Map<String, Object> description = description(name, isInitialRunning);
            if (!description.equals(written.put(name, description))) {
                records.add(new SourceRecord(PARTITION, Map.of("written", true), TOPIC,
                    null, Map.of("topic", Topics.of(config, name)), null, description));
            }
            if (!watch.known().containsKey(name) && !watch.isStale(name)) {
                written.remove(name);
                headers.remove(name);
            }
        }
    }

    private Map<String, Object> description(String name, boolean isInitialRunning) {
        Followed table = watch.known().get(name);
        Map<String, Object> fields = new LinkedHashMap<>(written.getOrDefault(name, Map.of(
            "schema", name.split("\\.", 2)[0], "table", name.split("\\.", 2)[1], "columns", List.of(), "key", List.of())));
        boolean isDropped = table == null && (watch.isDropped(name) || Boolean.TRUE.equals(fields.get("is_dropped")));
        fields.put("connector", config.get("name"));
        if (table != null) {
            fields.put("schema", table.table().schema());
            fields.put("table", table.table().name());
            fields.put("columns", withRowId(table).stream()
                .map(column -> Map.of("number", column.number(), "name", column.name(), "type", type(table, column))).toList());
            fields.put("key", table.key().stream().map(Column::name).toList());
            fields.put("masked", masked(table));
        }
        if (watch.version(name) > 0) {
            fields.put("version", watch.version(name));
            fields.put("current_from", watch.currentFrom(name));
        }
        fields.put("has_all_rows", !isInitialRunning && !(watch.isStale(name, Cause.NEW) && watch.problem(name) == null));
        fields.put("is_copying", isInitialRunning || watch.isStale(name));
        fields.put("is_dropped", isDropped);
        fields.put("problem", table == null && !isDropped ? "the connector no longer copies table " + name : watch.problem(name));
        return fields;
    }

    /** Returns the header for a row, or null if its table is no longer known. */
    String header(String name) {
        Followed table = watch.known().get(name);
        if (table == null) {
            return null;
        }
        long version = watch.version(name);
        boolean isSuperseded = watch.isUnsettled(name) || !watch.isFlowing(name);
        Header header = headers.get(name);
        if (header == null || header.table != table || header.version != version || header.isSuperseded != isSuperseded) {
            Map<String, Object> fields = new LinkedHashMap<>();
            fields.put("schema", table.table().schema());
            fields.put("name", table.table().name());
            fields.put("id", Long.valueOf(table.shape().id()));
            fields.put("version", version);
            fields.put("key", table.key().stream().map(Column::name).toList());
            fields.put("columns", withRowId(table).stream()
                .map(column -> List.of(column.number(), column.name(), type(table, column))).toList());
            if (!masked(table).isEmpty()) {
                fields.put("masked", masked(table));
            }
            if (isSuperseded) {
                fields.put("is_superseded", true);
            }
            header = new Header(table, version, isSuperseded, JSON.valueToTree(fields).toString());
            headers.put(name, header);
        }
        return header.text;
    }

    private List<Column> withRowId(Followed table) {
        return Stream.concat(columns(table).stream(), Stream.of(RowIds.COLUMN).filter(id -> table.table().hasRowIds())).toList();
    }

    private List<String> masked(Followed table) {
        return columns(table).stream().map(Column::name).filter(table.masks()::containsKey).toList();
    }

    /** Returns the table's columns that records have. */
    List<Column> columns(Followed table) {
        return table.columns().stream().filter(column -> {
            Mask mask = table.masks().get(column.name());
            String name = table.table().fullName() + "." + column.name();
            return (mask == null || mask.kind() != Mask.Kind.EXCLUDE)
                && (included.isEmpty() || included.stream().anyMatch(entry -> entry.matcher(name).matches()));
        }).toList();
    }

    private static String type(Followed table, Column column) {
        return table.masks().containsKey(column.name()) ? "text" : column.type();
    }
}
