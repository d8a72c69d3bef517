package ottla.connect;

import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.TreeSet;
import java.util.UUID;
import java.util.stream.Collectors;

/**
 * Decides which columns a connector's masks apply to.
 *
 * <p>A mask keeps each column that it has ever matched, by the column's id and by its later names. So
 * it outlives the renaming of a column or a table, and a restore of that table.
 */
final class Masks {
    private static final String KEPT = "mask ";

    private final List<Mask> masks;
    private final Map<String, String> state;

    /** {@code state} is stored with the connector. */
    Masks(Map<String, String> config, Map<String, String> state) {
        masks = Mask.all(config);
        this.state = state;
        Set<String> keys = masks.stream().map(mask -> KEPT + mask.entry()).collect(Collectors.toSet());
        state.keySet().removeIf(key -> key.startsWith(KEPT) && !keys.contains(key));
    }

    /** Returns why the masks would not hide what they name. Those in {@code before} may follow renamed columns. */
    static List<String> problems(Database database, Map<String, String> config, Map<String, String> before,
                                 List<Table> tables) throws SQLException {
        List<String> problems = new ArrayList<>();
        try {
            Masks all = new Masks(config, new HashMap<>());
            for (Table table : all.isEmpty() ? List.<Table>of() : tables) {
                String problem = all.followed(table, Column.readAll(database, table)).problem();
                if (problem != null) {
                    problems.add("table " + table.fullName() + " " + problem);
                }
            }
            for (Mask mask : all.masks) {
                boolean isOld = before.keySet().stream().anyMatch(key -> Selection.entries(before, key).contains(mask.entry()));
                if (!isOld && !all.state.containsKey(KEPT + mask.entry()) && !mask.entry().startsWith(".*")) {
                    problems.add("the mask for " + mask.entry() + " matches no column of the selected tables "
                        + "(write SCHEMA.TABLE.COLUMN, or .*\\.COLUMN for a column that does not exist yet)");
                }
            }
        } catch (IllegalArgumentException error) {
            problems.add(error.getMessage());
        }
        return problems;
    }

    boolean isEmpty() {
        return masks.isEmpty();
    }

    boolean names(String table, String column) {
        return masks.stream().anyMatch(mask -> mask.matches(table, column));
    }

    Followed followed(Table table, List<Column> columns) {
        Map<String, Mask> byName = new HashMap<>();
        StringJoiner applied = new StringJoiner(" ");
        for (Mask mask : masks) {
            Set<String> kept = new TreeSet<>(Shape.words(state.getOrDefault(KEPT + mask.entry(), "")));
            for (Column column : columns) {
                List<String> aliases = List.of(
                    table.shape().id() + ":" + column.number(), hash(table.fullName() + "." + column.name()));
                if (mask.matches(table.fullName(), column.name()) || aliases.stream().anyMatch(kept::contains)) {
                    kept.addAll(aliases);
                    state.put(KEPT + mask.entry(), String.join(" ", kept));
                    if (mask.changes(column) && byName.putIfAbsent(column.name(), mask) == null) {
                        applied.add(hash(mask.entry()) + ":" + hash(column.number() + mask.setting()));
                    }
                }
            }
        }
        return new Followed(table, table.shape().with(applied.toString()), columns, byName);
    }

    /** Returns a mask that covers fewer columns of a table than of the one that it has replaced, or null. */
    String lostEntry(Shape before, Shape now) {
        return before.id().equals(now.id()) ? null : masks.stream().map(Mask::entry)
            .filter(entry -> covered(now, entry) < covered(before, entry)).findFirst().orElse(null);
    }

    private static long covered(Shape shape, String entry) {
        return Shape.words(shape.masks()).stream().filter(word -> word.startsWith(hash(entry))).count();
    }

    private static String hash(String text) {
        return UUID.nameUUIDFromBytes(text.getBytes(StandardCharsets.UTF_8)).toString().substring(24);
    }
}
