package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * Finds the topics that differ from their tables although the connector runs.
 *
 * <p>PostgreSQL does not log DDL, so the catalog is compared with what it was. A topic that differs is
 * <em>stale</em> until {@link Snapshots} has copied its table again. If the columns or the key have
 * changed, the table also gets a new version, and is <em>unsettled</em> until the log has been read past
 * the change. What cannot be followed is stored under a key that begins with "warning", which Ottla shows.
 */
final class TableWatch extends StoredState {
    static final Map<String, String> PARTITION = Map.of("ottla", "tables");
    private static final String SHAPE = "shape ";
    private static final String VERSION = "version ";
    private static final String CURRENT_FROM = "current from ";
    private static final String STALE = "stale ";
    private static final String EXCLUDED = "excluded ";
    /** Each look finds these anew. */
    private static final String WARNING = "warning current ";
    private static final String FAILURE = "warning failure ";
    private static final String REPLACE = "repeat the connector's 'ottla connect add' with --replace";

    /** Why a topic is stale. */
    enum Cause { NEW, KEY, ROWS, GONE }

    private final Map<String, String> config;
    private final Masks masks;
    private final List<String> obstacles;
    /** The tables that have a topic, including the stopped ones. */
    private final Map<String, Followed> known = new HashMap<>();
    private final Set<String> flowing = new HashSet<>();
    private final List<Table> joining = new ArrayList<>();
    /** The stale tables whose cause a running snapshot may miss. */
    private final Set<String> newerThanSnapshot = new HashSet<>();
    private Set<String> read = Set.of();
    private boolean knowsEarlierTables;

    TableWatch(Map<String, String> config, Map<String, Object> offset) {
        super(PARTITION, offset);
        this.config = config;
        masks = new Masks(config, state);
        obstacles = SnapshotRequest.obstacles(config);
        knowsEarlierTables = !names(SHAPE).isEmpty();
        names(EXCLUDED).stream().filter(entry -> !Selection.entries(config, Selection.EXCLUDED).contains(entry))
            .forEach(entry -> state.remove(EXCLUDED + entry));
        // Ottla 0.7.0 stored "warning lasting KIND TABLE" for a stale topic, and kept the rows of dropped tables.
        for (String warning : names("warning lasting ")) {
            state.remove("warning lasting " + warning);
            if (!warning.startsWith("gone ")) {
                stale(warning.split(" ", 2)[1], Cause.KEY);
            }
        }
    }

    /** Returns the selected tables. One that was excluded is not copied only because it has been renamed. */
    Selection select(List<Table> all) {
        Selection selection = Selection.of(all, config);
        for (String entry : Selection.entries(config, Selection.EXCLUDED)) {
            Set<String> before = Shape.words(state.getOrDefault(EXCLUDED + entry, ""));
            List<Table> renamed = selection.tables().stream().filter(table -> before.contains(table.shape().id())).toList();
            selection.tables().removeAll(renamed);
            renamed.forEach(table -> selection.rejected().put(table,
                "was excluded as " + entry + " before it was renamed (" + REPLACE + ", without that name)"));
            state.put(EXCLUDED + entry, Stream.concat(renamed.stream(), Selection.named(all, entry).stream())
                .map(table -> table.shape().id()).sorted().collect(Collectors.joining(" ")));
        }
        return selection;
    }

    /** Takes the tables whose changes Debezium passes on. */
    void reads(Set<String> tables) {
        read = tables;
    }

    /** Compares the catalog with the state. */
    void look(Database database) throws SQLException {
        List<Table> all = Table.readAll(database, config);
        Selection selection = select(all);
        Set<String> published = Publication.isManaged(config) ? Set.of() : Publication.published(database, config);
        state.keySet().removeIf(key -> key.startsWith(WARNING));
        joining.clear();
        for (Table table : selection.tables()) {
            boolean isPublished = Publication.isManaged(config) ? table.isPublished()
                : published.isEmpty() || published.contains(table.fullName());
            follow(database, table, isPublished);
        }
        for (var rejected : selection.rejected().entrySet()) {
            stop(rejected.getKey().fullName(), rejected.getValue());
        }
        leaveOthers(all, selection);
        warnOfLastingDifferences(all);
        knowsEarlierTables = true;
        for (Table table : all) {
            if (table.isPublished() && Publication.isManaged(config)
                    && (table.problem() != null || !Publication.allowWrites(database, table))) {
                Publication.withdraw(database, config, table);
            }
        }
    }

    /** Looks at once if a statement has touched the table's columns. */
    void check(Database database, String name) throws SQLException {
        Followed table = known.get(name);
        if (table != null && !table.shape().definition().equals(Table.definition(database, table.table()))) {
            look(database);
        }
    }

    private void follow(Database database, Table table, boolean isPublished) throws SQLException {
        String name = table.fullName();
        Followed before = known.get(name);
        Followed now = before != null && before.table().equals(table) ? before
            : masks.followed(table, Column.readAll(database, table));
        if (now.problem() != null) {
            stop(name, now.problem());
            return;
        }
        String lost = state.containsKey(SHAPE + name)
            ? masks.lostEntry(Shape.parse(state.get(SHAPE + name), now.shape()), now.shape()) : null;
        if (lost != null) {
            stop(name, "was replaced by a table that lacks the masked column " + lost + " (" + REPLACE
                + ", --unmask '" + lost + "' and masks for the new columns)");
            return;
        }
        if (!isPublished && !Publication.isManaged(config)) {
            stop(name, "is not in the connector's publication (ALTER PUBLICATION "
                + Database.identifier(Publication.name(config)) + " ADD TABLE " + table.quoted() + ")");
            return;
        }
        compare(database, now, isPublished);
        known.put(name, now);
        if (isPublished && read.contains(name)) {
            flowing.add(name);
        } else {
            flowing.remove(name);
            joining.add(table);
        }
    }

    private void compare(Database database, Followed table, boolean isPublished) throws SQLException {
        String name = table.table().fullName();
        Shape now = table.shape();
        if (state.containsKey(SHAPE + name)) {
            Shape before = Shape.parse(state.get(SHAPE + name), now);
            if (version(name) == 0) {
                beginVersions(name);
            }
            if (!now.hasKeysOf(before)) {
                altered(name, Cause.KEY);
            } else if (!now.hasColumnsOf(before) && (isCopyable(now) || !now.keepsColumnsOf(before))) {
                altered(name, Cause.ROWS);
            } else if (!isPublished || !now.hasRowsOf(before) || gainedRows(database, table.table(), before)) {
                stale(name, Cause.ROWS);
            }
        } else if (state.remove(staleKey(name, Cause.GONE)) != null) {
            altered(name, Cause.KEY);
        } else if ((knowsEarlierTables || !isPublished || table.table().hasRowIds())
                && !Set.of("no_data", "never").contains(config.getOrDefault("snapshot.mode", ""))
                && (isCopyable(now) || database.isTrue("SELECT EXISTS (SELECT FROM " + table.table().quoted() + ")"))) {
            altered(name, Cause.NEW);
        } else {
            beginVersions(name);
        }
        state.put(SHAPE + name, now.text());
    }

    private void beginVersions(String name) {
        state.put(VERSION + name, String.valueOf(System.currentTimeMillis()));
        state.put(CURRENT_FROM + name, "");
    }

    private static boolean gainedRows(Database database, Table table, Shape before) throws SQLException {
        Set<String> attached = Shape.words(table.attached());
        attached.removeAll(Shape.words(before.partitions()));
        for (String partition : attached) {
            if (database.isTrue("SELECT pg_relation_size(?::oid) > 0", partition.split(":")[0])) {
                return true;
            }
        }
        return false;
    }

    private void stop(String name, String reason) {
        warn(name, "is not copied: it " + reason);
        flowing.remove(name);
        if (state.containsKey(SHAPE + name)) {
            stale(name, Cause.ROWS);
        }
    }

    /** The topic of a table that is dropped, or copied under a new name, is emptied. Any other is left as it is. */
    private void leaveOthers(List<Table> all, Selection selection) {
        Set<String> selected = Stream.concat(selection.tables().stream(), selection.rejected().keySet().stream())
            .filter(Table::isTable).map(Table::fullName).collect(Collectors.toSet());
        for (String name : Stream.concat(names(SHAPE).stream(), staleTables().stream()).distinct().toList()) {
            if (selected.contains(name)) {
                continue;
            }
            String shape = state.getOrDefault(SHAPE + name, "");
            boolean isGone = (!shape.isEmpty() || isStale(name, Cause.GONE)) && all.stream().noneMatch(table ->
                table.isTable() && Topics.legalName(table.fullName()).equals(Topics.legalName(name))
                    || shape.startsWith(table.shape().id() + "|") && !selected.contains(table.fullName()));
            if (!isGone || !shape.isEmpty()) {
                Stream.of(SHAPE, CURRENT_FROM, FAILURE).forEach(prefix -> state.remove(prefix + name));
                Stream.of(Cause.values()).forEach(cause -> state.remove(staleKey(name, cause)));
                known.remove(name);
                flowing.remove(name);
                if (isGone && obstacles.isEmpty()) {
                    altered(name, Cause.GONE);
                } else {
                    state.remove(VERSION + name);
                }
            }
        }
    }

    private void warnOfLastingDifferences(List<Table> all) {
        for (String entry : Selection.entries(config, "table.include.list")) {
            if (Selection.named(all, entry).isEmpty()) {
                warn(entry, "is not copied: it was dropped or renamed (" + REPLACE + " and the current tables)");
            }
        }
        if (config.getOrDefault("transforms", "").matches("(.*,)?\\s*row\\s*(,.*)?")
                && !config.containsKey("transforms.row.delete.tombstone.handling.mode")) {
            state.put(WARNING + "null", "deletions are stored as the text null, so compaction keeps their keys; "
                + "run `ottla connect snapshot " + config.get("name") + "`");
        }
        for (String name : flowing) {
            if (isStale(name) && !canCopy(name)) {
                warn(name, "differs from its topic, and cannot be copied again: " + (obstacles.isEmpty()
                    ? "it has no primary key (" + known.get(name).table().addKey() + ")"
                    : obstacles.get(0) + " (" + REPLACE + " and other settings, or remove it and its topics, and add it again)"));
            } else if (!GeneratedColumns.canBeRead(config) && known.get(name).columns().stream()
                    .anyMatch(column -> column.isGenerated() && !known.get(name).masks().containsKey(column.name()))) {
                warn(name, "has generated columns, which its changes lack unless the connector has the default "
                    + "transforms and converters (" + REPLACE + ", and list them in column.exclude.list)");
            }
        }
    }

    void warn(String table, String text) {
        state.put(WARNING + table, "table " + table + " " + text);
    }

    void failed(String reason) {
        state.put(WARNING, "cannot check the tables: " + reason);
    }

    /** Notes that the topic lacks a change of its table. */
    void stale(String table, Cause cause) {
        state.put(staleKey(table, cause), "");
        newerThanSnapshot.add(table);
    }

    /** Notes that the topic also has, or may still get, records of another form. */
    void altered(String table, Cause cause) {
        stale(table, cause);
        state.put(VERSION + table, String.valueOf(Math.max(version(table) + 1, System.currentTimeMillis())));
        state.remove(CURRENT_FROM + table);
    }

    /** A snapshot has read the log up to its own start; the topic has these end offsets by partition. */
    void snapshotCaughtUp(String table, Map<Integer, Long> offsets) {
        newerThanSnapshot.remove(table);
        state.putIfAbsent(CURRENT_FROM + table, offsets.entrySet().stream()
            .map(each -> each.getKey() + ":" + each.getValue()).collect(Collectors.joining(" ")));
    }

    void snapshotEnded(String table, boolean hasDeleted) {
        state.remove(FAILURE + table);
        state.remove(staleKey(table, Cause.NEW));
        // To a sink, a row's old key may identify the same row as its new one; so rows must come last.
        if (state.remove(staleKey(table, Cause.KEY)) != null && hasDeleted || newerThanSnapshot.contains(table)) {
            stale(table, Cause.ROWS);
        } else {
            state.remove(staleKey(table, Cause.ROWS));
        }
        if (state.remove(staleKey(table, Cause.GONE)) != null && !state.containsKey(SHAPE + table)) {
            Stream.of(VERSION, CURRENT_FROM).forEach(prefix -> state.remove(prefix + table));
        }
    }

    void snapshotFailed(String table, String reason) {
        state.put(FAILURE + table, "table " + table + " differs from its topic, and copying it again has failed: "
            + reason + " (fix the cause; the copy is retried every few minutes)");
    }

    /** Returns the selected tables that are not published yet, or not read by Debezium. */
    List<Table> joining() {
        return List.copyOf(joining);
    }

    Map<String, Followed> known() {
        return known;
    }

    Masks masks() {
        return masks;
    }

    boolean isFlowing(String table) {
        return flowing.contains(table);
    }

    Set<String> staleTables() {
        return names(STALE).stream().map(each -> each.split(" ", 2)[1]).collect(Collectors.toCollection(TreeSet::new));
    }

    boolean isStale(String table) {
        return Stream.of(Cause.values()).anyMatch(cause -> isStale(table, cause));
    }

    boolean isStale(String table, Cause cause) {
        return state.containsKey(staleKey(table, cause));
    }

    boolean isDropped(String table) {
        return isStale(table, Cause.GONE) && !known.containsKey(table);
    }

    boolean canCopy(String table) {
        return isFlowing(table) ? isCopyable(known.get(table).shape()) : obstacles.isEmpty() && isDropped(table);
    }

    private boolean isCopyable(Shape shape) {
        return obstacles.isEmpty() && !shape.key().isEmpty();
    }

    /** Whether the log may have records of the table in another form, which a snapshot will supersede. */
    boolean isUnsettled(String table) {
        return !state.containsKey(CURRENT_FROM + table) && canCopy(table);
    }

    long version(String table) {
        return Long.parseLong(state.getOrDefault(VERSION + table, "0"));
    }

    /** Returns the offsets by partition from which the topic has the current version; null if not known yet. */
    Map<String, Long> currentFrom(String table) {
        String text = state.get(CURRENT_FROM + table);
        return text == null ? null : Shape.words(text).stream().map(each -> each.split(":"))
            .collect(Collectors.toMap(each -> each[0], each -> Long.valueOf(each[1])));
    }

    String problem(String table) {
        return state.getOrDefault(WARNING + table, state.get(FAILURE + table));
    }

    private static String staleKey(String table, Cause cause) {
        return STALE + cause + " " + table;
    }

    private List<String> names(String prefix) {
        return state.subMap(prefix, prefix + Character.MAX_VALUE).keySet().stream()
            .map(key -> key.substring(prefix.length())).toList();
    }
}
