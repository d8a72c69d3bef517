package ottla.connect;

import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.regex.Pattern;
import java.util.regex.PatternSyntaxException;
import java.util.stream.Collectors;

/**
 * The tables that a connector's settings select.
 *
 * <p>An entry of a list is the exact name of a table or, if no table has that name, a regular
 * expression as in Debezium. A partition is copied as part of its root if that is selected.
 *
 * @param tables the selected tables that can be copied
 * @param rejected the other selected tables, each with the reason
 * @param missing a sentence for each entry that selects nothing
 */
record Selection(List<Table> tables, Map<Table, String> rejected, List<String> missing) {
    static final List<String> SETTINGS = List.of(
        "table.include.list", "table.exclude.list", "schema.include.list", "schema.exclude.list");
    static final String EXCLUDED = "ottla.excluded.tables";

    static Selection of(List<Table> all, Map<String, String> config) {
        List<String> missing = new ArrayList<>();
        List<Table> chosen = new ArrayList<>();
        List<String> entries = entries(config, "table.include.list");
        if (entries.isEmpty()) {
            all.stream().filter(Table::isTable).forEach(chosen::add);
        }
        for (String entry : entries) {
            List<Table> found = named(all, entry);
            if (found.isEmpty()) {
                missing.add(noSuchTable(all, entry));
            }
            found.stream().filter(table -> table.isTable() || found.size() == 1).forEach(chosen::add);
        }
        for (String entry : entries(config, "table.exclude.list")) {
            chosen.removeAll(matching(all, entry, Table::fullName));
        }
        for (String entry : entries(config, EXCLUDED)) {
            // Unlike in Debezium's list, a misspelled name is an error: it would publish the table.
            List<Table> excluded = named(all, entry);
            if (excluded.isEmpty()) {
                missing.add(noSuchTable(all, entry));
            }
            chosen.removeAll(excluded);
            excluded.forEach(root -> chosen.removeIf(table -> root.fullName().equals(table.root())));
        }
        for (String entry : entries(config, "schema.exclude.list")) {
            chosen.removeAll(matching(all, entry, Table::schema));
        }
        List<String> schemas = entries(config, "schema.include.list");
        if (!schemas.isEmpty()) {
            chosen.retainAll(schemas.stream()
                .flatMap(entry -> matching(all, entry, Table::schema).stream()).toList());
        }
        for (String entry : entries(config, "signal.data.collection")) {
            chosen.addAll(matching(all, entry, Table::fullName));
        }
        return sorted(chosen, missing);
    }

    private static Selection sorted(List<Table> chosen, List<String> missing) {
        Set<String> names = chosen.stream().map(Table::fullName).collect(Collectors.toSet());
        Selection selection = new Selection(new ArrayList<>(), new LinkedHashMap<>(), missing);
        Map<String, Table> byTopic = new HashMap<>();
        // A table that is published already keeps its topic.
        chosen.sort(Comparator.comparing(table -> !table.isPublished()));
        for (Table table : chosen.stream().distinct().toList()) {
            if (names.contains(table.root())) {
                continue;
            }
            String topic = Topics.legalName(table.fullName());
            if (table.problem() != null) {
                selection.rejected.put(table, table.problem());
            } else if (byTopic.putIfAbsent(topic, table) != null) {
                selection.rejected.put(table, "would share its topic with "
                    + byTopic.get(topic).fullName() + " (copy it with another connector)");
            } else {
                selection.tables.add(table);
            }
        }
        return selection;
    }

    /** Returns a value of table.include.list that matches these tables and no others. */
    static String includeList(List<Table> tables) {
        return tables.isEmpty() ? "(?!)" : tables.stream().map(table -> "(?-i)" + literal(table.fullName())).collect(Collectors.joining(","));
    }

    /** Returns a regular expression without commas that matches this text. */
    static String literal(String text) {
        return text.codePoints()
            .mapToObj(point -> point < 128 && Character.isLetterOrDigit(point)
                ? Character.toString(point) : "\\x{" + Integer.toHexString(point) + "}")
            .collect(Collectors.joining());
    }

    static List<String> entries(Map<String, String> config, String key) {
        return Arrays.stream(config.getOrDefault(key, "").split("(?<!\\\\),"))
            .map(entry -> entry.strip().replace("\\,", ","))
            .filter(entry -> !entry.isEmpty())
            .toList();
    }

    /** Returns the tables that an entry names, with their schema or else in the schema public. */
    static List<Table> named(List<Table> all, String entry) {
        List<Table> found = matching(all, entry, Table::fullName);
        return !found.isEmpty() ? found
            : matching(all.stream().filter(table -> table.schema().equals("public")).toList(), entry, Table::name);
    }

    static String noSuchTable(List<Table> all, String entry) {
        return "no such table: " + entry + suggestion(all, entry);
    }

    private static List<Table> matching(List<Table> all, String entry, Function<Table, String> name) {
        List<Table> exact = all.stream().filter(table -> name.apply(table).equals(entry)).toList();
        if (!exact.isEmpty()) {
            return exact;
        }
        try {
            Pattern pattern = Pattern.compile(entry, Pattern.CASE_INSENSITIVE);
            return all.stream().filter(table -> pattern.matcher(name.apply(table)).matches()).toList();
        } catch (PatternSyntaxException notAnExpression) {
            return List.of();
        }
    }

    private static String suggestion(List<Table> all, String entry) {
        String wanted = entry.substring(entry.indexOf('.') + 1).replace("\"", "");
        return all.stream().filter(Table::isTable)
            .min(Comparator.comparingInt(table -> distance(table.name(), wanted)))
            .map(table -> distance(table.name(), wanted) <= Math.max(2, wanted.length() / 3)
                ? " (did you mean " + table.fullName() + "?)"
                : " (the database has tables such as " + table.fullName() + ")")
            .orElse(" (the database has no tables)");
    }

    /** Returns how many characters must be inserted, deleted or replaced, ignoring case. */
    private static int distance(String one, String other) {
        String from = one.toLowerCase(Locale.ROOT);
        String to = other.toLowerCase(Locale.ROOT);
        int[] costs = new int[to.length() + 1];
        Arrays.setAll(costs, index -> index);
        for (int row = 1; row <= from.length(); row++) {
            int[] above = costs.clone();
            costs[0] = row;
            for (int column = 1; column <= to.length(); column++) {
                int replaced = above[column - 1] + (from.charAt(row - 1) == to.charAt(column - 1) ? 0 : 1);
                costs[column] = Math.min(replaced, 1 + Math.min(above[column], costs[column - 1]));
            }
        }
        return costs[to.length()];
    }
}
