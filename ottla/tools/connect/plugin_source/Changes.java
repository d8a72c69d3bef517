package ottla.connect;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.source.SourceRecord;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import ottla.connect.TableWatch.Cause;

/**
 * Turns Debezium's rows and changes into the records that are written.
 *
 * <p>The log names columns as they were, and the catalog as they are. A record that cannot be completed or
 * masked because of that is skipped, and its table is copied again. So one table never stops the others.
 */
final class Changes {
    private static final Logger LOG = LoggerFactory.getLogger(Changes.class);
    /** PostgreSQL's classes of errors for a wrong value, a missing or forbidden name, and a lock timeout. */
    private static final String ERRORS_OF_ONE_TABLE = "(22|42|55)...";

    /** The latest schema of a table's rows, and whether the catalog has all its columns. */
    private record Seen(Schema schema, Followed table, boolean isExplained) {}

    private final Rows.Connector connector;
    private final TableWatch watch;
    private final Descriptions descriptions;
    private final Rows rows;
    private final DeclaredTypes types = new DeclaredTypes();
    private final boolean isPlain;
    private final boolean readsGenerated;
    private final boolean needsKey;
    private final boolean keepsNames;
    private final boolean skipsTruncate;
    private final Map<String, Seen> inLog = new HashMap<>();
    private final Map<String, Seen> inSnapshot = new HashMap<>();
    private SourceRecord deletion;

    Changes(Rows.Connector connector, Map<String, String> config, TableWatch watch, Descriptions descriptions) {
        this.connector = connector;
        this.watch = watch;
        this.descriptions = descriptions;
        rows = new Rows(connector);
        isPlain = DeclaredTypes.apply(config);
        readsGenerated = GeneratedColumns.canBeRead(config);
        needsKey = Table.isCompacted(config);
        keepsNames = config.getOrDefault("field.name.adjustment.mode", "none").equals("none");
        skipsTruncate = !config.containsKey("skipped.operations");
    }

    /** Returns the tombstone that follows a deletion with that deletion's key, or null if it was skipped. */
    SourceRecord tombstone(SourceRecord record) {
        return deletion == null ? null : record.newRecord(record.topic(), record.kafkaPartition(),
            deletion.keySchema(), deletion.key(), null, null, record.timestamp(), deletion.headers());
    }

    /** Returns the record as it is written, or null if it is skipped. */
    SourceRecord completed(SourceRecord record, String name) throws SQLException {
        Struct event = (Struct) record.value();
        if ("t".equals(event.get("op"))) {
            watch.stale(name, Cause.ROWS);
            return skipsTruncate ? null : record;
        }
        SourceRecord result;
        try {
            result = row(record, event, name);
        } catch (SQLException error) {
            if (!String.valueOf(error.getSQLState()).matches(ERRORS_OF_ONE_TABLE)) {
                throw error;
            }
            LOG.warn("a change of table {} is skipped after error {}; the table is copied again", name, error.getSQLState());
            result = skipped(name);
        }
        if ("d".equals(event.get("op"))) {
            deletion = result;
        }
        return result;
    }

    private SourceRecord row(SourceRecord record, Struct event, String name) throws SQLException {
        boolean isChange = !"r".equals(event.get("op"));
        Seen seen = seen(event, name, isChange);
        Followed table = seen.table;
        boolean hasRowIds = table != null && table.table().hasRowIds();
        boolean hasKey = hasRowIds ? RowIds.isIn(record) || "c".equals(event.get("op")) : hasKey(record);
        if (isWithheld(name, seen) || needsKey && !hasKey) {
            return skipped(name);
        }
        boolean readsMore = isChange && readsGenerated && seen.isExplained && table.columns().stream().anyMatch(Column::isGenerated);
        Rows.Row row = rows.read(record, readsMore ? descriptions.columns(table) : List.of());
        if (row == null) {
            return null;
        }
        Map<String, Mask> masks = table == null ? Map.of() : table.masks();
        if (row.wasRead() && !masks.isEmpty()) {
            watch.check(connector.database(), name);  // The name of a value that was read may be another column's by now.
            if (watch.known().get(name) != table) {
                return skipped(name);
            }
        }
        Rows.Written written = Rows.written(record, row, masks);
        if (isPlain && row.after() != null) {
            written.record().headers().addString(DeclaredTypes.HEADER, types.header(record.topic(), written.schema()));
            String header = descriptions.header(name);
            if (header != null) {
                written.record().headers().addString(Descriptions.HEADER, header);
            }
        }
        return !hasRowIds ? written.record()
            : RowIds.identified(written.record(), isChange ? RowIds.newKey(record) : (Struct) record.key());
    }

    /** Debezium makes a new schema whenever the table may have changed. */
    private Seen seen(Struct event, String name, boolean isChange) throws SQLException {
        Map<String, Seen> latest = isChange ? inLog : inSnapshot;
        Schema schema = event.schema().field("after").schema();
        Seen seen = latest.get(name);
        if (seen != null && seen.schema == schema && seen.table == watch.known().get(name)) {
            return seen;
        }
        if (isChange && !watch.masks().isEmpty()) {
            rows.awaitVisible(event.getStruct("source"));
        }
        watch.check(connector.database(), name);
        Followed table = watch.known().get(name);
        seen = new Seen(schema, table, table != null && table.explains(schema));
        if (table != null && !seen.isExplained && isChange && keepsNames && !watch.isUnsettled(name)) {
            watch.altered(name, Cause.ROWS);  // The change has been undone since.
        }
        latest.put(name, seen);
        return seen;
    }

    private boolean isWithheld(String name, Seen seen) {
        if (watch.masks().isEmpty()) {
            return false;
        } else if (!watch.isFlowing(name)) {
            return true;
        } else if (seen.table.masks().isEmpty()) {
            return !seen.isExplained && seen.schema.fields().stream().anyMatch(field -> watch.masks().names(name, field.name()));
        }
        return !seen.isExplained || watch.isUnsettled(name);
    }

    /** Debezium takes the key's columns from the catalog, so an older change may lack them. */
    private static boolean hasKey(SourceRecord record) {
        try {
            if (record.key() instanceof Struct key) {
                key.validate();
            }
            return record.key() != null;
        } catch (DataException incomplete) {
            return false;
        }
    }

    private SourceRecord skipped(String name) {
        if (watch.known().containsKey(name)) {
            watch.stale(name, Cause.ROWS);
        }
        return null;
    }
}
