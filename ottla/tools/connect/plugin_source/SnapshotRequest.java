package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;

/**
 * The tables that a user wants copied again, and what prevents that.
 *
 * <p>A request is part of the connector's settings. So it reaches the task at any worker.
 */
record SnapshotRequest(Set<String> tables, List<String> problems) {
    static final String ID = "ottla.snapshot.request";
    /** Names or regular expressions; without any, all tables. */
    private static final String TABLES = "ottla.snapshot.tables";

    static SnapshotRequest of(Database database, Map<String, String> config) throws SQLException {
        List<Table> all = Table.readAll(database, config);
        Selection selection = Selection.of(all, config);
        SnapshotRequest request = new SnapshotRequest(new TreeSet<>(), new ArrayList<>(obstacles(config)));
        List<String> entries = new ArrayList<>(Selection.entries(config, TABLES));
        if (entries.isEmpty()) {
            selection.tables().forEach(table -> entries.add(table.fullName()));
        }
        Map<Table, String> unfit = unfit(database, config, selection);
        for (String entry : entries) {
            List<Table> found = Selection.named(all, entry);
            List<Table> selected = found.stream()
                .filter(table -> unfit.containsKey(table) || selection.tables().contains(table)).toList();
            if (found.isEmpty()) {
                request.problems.add(Selection.noSuchTable(all, entry));
            } else if (selected.isEmpty()) {
                Table table = found.get(0);
                request.problems.add("the connector does not copy table " + table.fullName() + (table.root() != null
                    ? " (it is a partition of " + table.root() + ")"
                    : " (repeat its 'ottla connect add' with --replace and this table)"));
            }
            for (Table table : selected) {
                request.tables.add(table.fullName());
                if (unfit.containsKey(table)) {
                    request.problems.add("table " + table.fullName() + " " + unfit.get(table));
                }
            }
        }
        if (selection.tables().isEmpty() && request.problems.isEmpty()) {
            request.problems.add("the connector has no table left to copy");
        }
        return request;
    }

    private static Map<Table, String> unfit(Database database, Map<String, String> config, Selection selection)
            throws SQLException {
        Map<Table, String> unfit = new HashMap<>(selection.rejected());
        Set<String> published = Publication.published(database, config);
        for (Table table : selection.tables()) {
            if (table.shape().key().isEmpty()) {
                unfit.put(table, "has no primary key, so its rows would be duplicated");
            } else if (!Publication.isManaged(config) && !published.isEmpty() && !published.contains(table.fullName())) {
                unfit.put(table, "is not in publication " + Publication.name(config) + " (ALTER PUBLICATION ... ADD TABLE)");
            }
        }
        return unfit;
    }

    /** Returns the settings with which a snapshot could delete the keys of existing rows, or never end. */
    static List<String> obstacles(Map<String, String> config) {
        List<String> obstacles = new ArrayList<>();
        String rerouting = Topics.reroutingSetting(config);
        if (rerouting != null) {
            obstacles.add("with " + rerouting + "=" + config.get(rerouting)
                + ", a topic may not hold exactly one table, so its old keys cannot be found");
        }
        if (config.containsKey("snapshot.select.statement.overrides")) {
            obstacles.add("with snapshot.select.statement.overrides, the rows that it omits would be deleted");
        }
        if ("initial_only".equals(config.get("snapshot.mode"))) {
            obstacles.add("with snapshot.mode=initial_only, the connector has ended");
        }
        if (!commitsEachPoll(config)) {
            obstacles.add("a snapshot needs exactly.once.source.support=enabled and transaction.boundary=poll");
        }
        return obstacles;
    }

    static boolean commitsEachPoll(Map<String, String> config) {
        return "enabled".equalsIgnoreCase(WorkerSettings.get().get("exactly.once.source.support"))
            && "poll".equalsIgnoreCase(config.getOrDefault("transaction.boundary", "poll"));
    }
}
