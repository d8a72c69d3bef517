package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Checks a loader's destination, and reads its ledger there (ottla/tools/loading/ledger.py). */
final class Loads {
    /** Health checks wait for the result. */
    private static final String TIMEOUT_S = "3";
    private static final int LISTED_BYTES = 4_096;
    private static final String SELECTED = """
        loader = ? AND EXISTS (SELECT FROM unnest(translate(?, '[]', '{}')::bigint[], translate(?, '[]', '{}')::bigint[])
          AS ids(first, last) WHERE id BETWEEN first AND last)""";

    /** Ranges of the ids of dead letters, with both ends. */
    public record Selected(List<Long> firsts, List<Long> lasts, int limit) {}

    private Loads() {}

    /** Returns why a loader with these settings must not be started. */
    static List<String> problems(Map<String, String> config) {
        List<String> problems = new ArrayList<>();
        try (LoadedTopics topics = new LoadedTopics(config)) {
            topics.missing().forEach(topic -> problems.add("there is no topic " + topic + " (check the name, or create it)"));
        }
        try (Database database = new Database(config)) {
            if (database.isTrue("SELECT current_setting('transaction_read_only')::boolean")) {
                problems.add("the destination is read-only (specify the primary server)");
            } else if (!database.isTrue(
                    "SELECT has_database_privilege(current_database(), 'CREATE') OR to_regnamespace('ottla') IS NOT NULL")) {
                problems.add(database.value("""
                    SELECT format('the user cannot create the schema ottla (GRANT CREATE ON DATABASE %I TO %I)',
                      current_database(), current_user)"""));
            }
        } catch (SQLException error) {
            problems.add("cannot connect to the destination: " + error.getMessage());
        }
        return problems;
    }

    /** Returns the fields of Loads in ottla/tools/connect/loaders.py. */
    static Map<String, Object> describe(Map<String, String> config) {
        Map<String, String> impatient = new HashMap<>(config);
        List.of("login", "connect", "socket").forEach(kind -> impatient.put("driver." + kind + "Timeout", TIMEOUT_S));
        try (Database database = new Database(impatient)) {
            if (!database.isTrue("SELECT to_regclass('ottla.loads') IS NOT NULL")) {
                return Map.of();
            }
            String name = config.get("name");
            Map<String, String> stopped = new TreeMap<>();
            database.rows("SELECT topic, problem FROM ottla.loads WHERE loader = ? AND problem IS NOT NULL", name)
                .forEach(row -> stopped.put(row[0], row[1]));
            if (!hasLetters(database)) {
                return Map.of("stopped", stopped);
            }
            List<String> copying = database.rows("SELECT topic FROM ottla.loads WHERE loader = ? AND is_copying ORDER BY 1", name)
                .stream().map(row -> row[0]).toList();
            String[] letters = database.rows(
                "SELECT count(*), count(*) FILTER (WHERE is_resent) FROM ottla.dead_letters WHERE loader = ?", name).get(0);
            return Map.of("stopped", stopped, "copying", copying,
                "dead_letters", Long.valueOf(letters[0]), "resent", Long.valueOf(letters[1]));
        } catch (SQLException error) {
            return Map.of("error", String.valueOf(error.getMessage()).replaceAll("\\s+", " "));
        }
    }

    /** Lists, finds, resends or discards dead letters; returns the fields of DeadLetter in ottla/tools/connect/loaders.py, or ids. */
    static List<String> letters(Map<String, String> config, String action, Selected selected) throws SQLException {
        String statement = switch (action) {
            case "list" -> """
                SELECT json_build_object('id', id, 'topic', topic, 'partition', partition, 'offset', record_offset,
                  'reason', reason, 'failed_at_ms', (1000 * extract(epoch FROM failed_at))::bigint,
                  'key', translate(encode(substr(key, 1, %1$d), 'base64'), E'\\n', ''),
                  'value', translate(encode(substr(value, 1, %1$d), 'base64'), E'\\n', ''))
                FROM ottla.dead_letters WHERE %2$s ORDER BY id LIMIT %3$d""".formatted(LISTED_BYTES, SELECTED, selected.limit);
            case "find" -> "SELECT id FROM ottla.dead_letters WHERE " + SELECTED;
            case "resend" -> "UPDATE ottla.dead_letters SET is_resent = true WHERE " + SELECTED + " RETURNING id";
            case "discard" -> "DELETE FROM ottla.dead_letters WHERE " + SELECTED + " RETURNING id";
            default -> throw new IllegalArgumentException("there is no action " + action);
        };
        try (Database database = new Database(config)) {
            return !hasLetters(database) ? List.of() : database
                .rows(statement, config.get("name"), selected.firsts.toString(), selected.lasts.toString())
                .stream().map(row -> row[0]).toList();
        }
    }

    /** Lets the tables continue that have stopped because most of their records fail; returns their topics. */
    static List<String> resume(Map<String, String> config) throws SQLException {
        try (Database database = new Database(config)) {
            return !hasLetters(database) ? List.of() : database.rows("""
                UPDATE ottla.loads SET is_resumed = true
                WHERE loader = ? AND problem LIKE '%ottla connect resume%' RETURNING topic""", config.get("name"))
                .stream().map(row -> row[0]).toList();
        }
    }

    /** A loader adds that table to a ledger of 0.8.0 when it starts. */
    private static boolean hasLetters(Database database) throws SQLException {
        return database.isTrue("SELECT to_regclass('ottla.dead_letters') IS NOT NULL");
    }
}
