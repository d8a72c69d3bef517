package ottla.connect;

import java.sql.SQLException;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;

/**
 * Finds what makes a topic differ from its table although the connector runs.
 *
 * <p>PostgreSQL does not log DDL, so the catalog is compared with what it was. Ottla shows the entries
 * whose keys begin with "warning". A lasting warning is about records in a topic, and ends with a
 * snapshot of its table; a current one ends with its cause.
 */
final class TableWatch extends StoredState {
    static final Map<String, String> PARTITION = Map.of("ottla", "tables");
    private static final String SHAPE = "shape ";
    private static final String LASTING = "warning lasting ";
    private static final String CURRENT = "warning current ";

    private final Map<String, String> config;
    /** The lasting warnings whose cause the running snapshot may miss. */
    private final Set<String> newerThanSnapshot = new HashSet<>();

    TableWatch(Map<String, String> config, Map<String, Object> offset) {
        super(PARTITION, offset);
        this.config = config;
    }

    /** Call it right after {@link #look}. */
    void snapshotBegins() {
        newerThanSnapshot.clear();
    }

    /** TRUNCATE is found in the log, which may have been behind. */
    void snapshotCaughtUp(String table) {
        newerThanSnapshot.remove(LASTING + "truncate " + table);
    }

    boolean mayHaveNewKeys(String table) {
        return Stream.of("key ", "columns ", "gone ").anyMatch(kind -> state.containsKey(LASTING + kind + table));
    }

    void snapshotEnded(String table) {
        state.keySet().removeIf(key -> isLasting(key, table) && !newerThanSnapshot.contains(key));
    }

    private static boolean isLasting(String key, String table) {
        return key.startsWith(LASTING) && key.substring(LASTING.length()).split(" ", 2)[1].equals(table);
    }

    void snapshotFailed(String table, String reason) {
        warn("snapshot", table, "could not be copied again", reason);
    }

    void copiedOverOlderRecords(String table) {
        warn("older", table, "has records of an interrupted snapshot or an earlier connector: "
            + "its topic may have rows that were deleted since");
    }

    void deletesWithoutTombstones(String table) {
        warn("null", table, "has its deletions stored as the text null: they are not tombstones, "
            + "so compaction keeps their keys");
    }

    void truncated(String table) {
        warn("truncate", table, "was truncated", "its topic still has the rows from before");
    }

    void failed(String reason) {
        state.put(CURRENT, "cannot check the tables: " + reason);
    }

    /** Notes the tables that join a connector whose first copy is over. */
    void joining(Database database, List<Table> tables) throws SQLException {
        for (Table table : tables) {
            if (database.isTrue("SELECT EXISTS (SELECT FROM " + table.quoted() + ")")) {
                warn("joined", table.fullName(), "was added after the first copy",
                    "its topic lacks the rows that have not changed since");
            }
        }
    }

    /** Compares the catalog with the state; {@code copied} names the tables that the task reads. */
    void look(Database database, Set<String> copied) throws SQLException {
        List<Table> all = Table.readAll(database, config);
        Selection selection = Selection.of(all, config);
        Set<String> published = Publication.isManaged(config) ? Set.of() : Publication.published(database, config);
        state.keySet().removeIf(key -> key.startsWith(CURRENT));
        selection.rejected().forEach((table, why) -> state.put(
            CURRENT + table.fullName(), "table " + table.fullName() + " is not copied: it " + why));
        Set<String> seen = new HashSet<>();
        for (Table table : selection.tables()) {
            String name = table.fullName();
            if (!copied.contains(name) || !published.contains(name) && !published.isEmpty()
                    || Publication.isManaged(config) && !table.isPublished()) {
                state.put(CURRENT + "new " + name, "table " + name + " is not copied: it is newer than the connector");
                continue;
            }
            seen.add(SHAPE + name);
            compare(database, table);
            if (table.generatedColumns() != null) {
                state.put(CURRENT + name, "changes of table " + name + " lack its generated columns ("
                    + table.generatedColumns() + "), which PostgreSQL does not log");
            }
        }
        Set<String> unselected = new HashSet<>();
        all.forEach(table -> unselected.add(table.fullName()));
        selection.tables().forEach(table -> unselected.remove(table.fullName()));
        selection.rejected().keySet().forEach(table -> unselected.remove(table.fullName()));
        for (String key : new ArrayList<>(state.keySet())) {
            if (key.startsWith(SHAPE) && !seen.contains(key)) {
                state.remove(key);
                String name = key.substring(SHAPE.length());
                // No snapshot could clear the warnings of a table that is no longer copied.
                state.keySet().removeIf(each -> isLasting(each, name));
                if (!unselected.contains(name)) {
                    warn("gone", name, "was dropped, renamed or lost its key", "its topic no longer follows it");
                }
            }
        }
        for (Table table : all) {
            if (table.isPublished() && table.breaksWrites() && Publication.isManaged(config)) {
                Publication.withdraw(database, config, table);
            }
        }
    }

    private void compare(Database database, Table table) throws SQLException {
        Table.Shape now = table.shape();
        String name = table.fullName();
        String text = String.join("|", now.id(), now.key(), now.columns(), now.partitions());
        String before = state.get(SHAPE + name);
        if (before != null && !before.equals(text)) {
            String[] parts = before.split("\\|", -1);
            if (!parts[0].equals(now.id()) || !parts[1].equals(now.key())) {
                warn("key", name, "was replaced or got another primary key",
                    "its topic still has the rows from before under their old keys");
            } else if (!words(now.columns()).containsAll(words(parts[2]))
                    || words(now.filled()).stream().anyMatch(column -> !words(parts[2]).contains(column))) {
                warn("columns", name, "had its columns changed by ALTER TABLE",
                    "rows that have not changed since still have the old columns in its topic");
            }
            if (!words(now.partitions()).containsAll(words(parts[3])) || gainedRows(database, now, parts[3])) {
                warn("partitions", name, "had a partition attached, detached, dropped, truncated or rewritten",
                    "PostgreSQL does not log which rows that added or removed");
            }
        }
        state.put(SHAPE + name, text);
    }

    private static boolean gainedRows(Database database, Table.Shape now, String before) throws SQLException {
        for (String partition : words(now.attached())) {
            if (!words(before).contains(partition)
                    && database.isTrue("SELECT pg_relation_size(?::oid) > 0", partition.split(":")[0])) {
                return true;
            }
        }
        return false;
    }

    private static Set<String> words(String text) {
        return text.isEmpty() ? Set.of() : new HashSet<>(Arrays.asList(text.split(" ")));
    }

    private void warn(String kind, String table, String event, String consequence) {
        warn(kind, table, "%s (seen at %s): %s".formatted(event, Instant.now().truncatedTo(ChronoUnit.SECONDS), consequence));
    }

    private void warn(String kind, String table, String text) {
        String key = LASTING + kind + " " + table;
        state.put(key, "table " + table + " " + text);
        newerThanSnapshot.add(key);
    }
}
