package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** Checks a loader's destination, and reads its ledger there (ottla/loading/ledger.py). */
final class Loads {
    /** Health checks wait for the result. */
    private static final String TIMEOUT_S = "3";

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

    /** Returns the fields of Loads in ottla/connect/loaders.py. */
    static Map<String, Object> describe(Map<String, String> config) {
        Map<String, String> impatient = new HashMap<>(config);
        List.of("login", "connect", "socket").forEach(kind -> impatient.put("driver." + kind + "Timeout", TIMEOUT_S));
        Map<String, String> stopped = new TreeMap<>();
        try (Database database = new Database(impatient)) {
            if (database.isTrue("SELECT to_regclass('ottla.loads') IS NOT NULL")) {
                database.rows("SELECT topic, problem FROM ottla.loads WHERE loader = ? AND problem IS NOT NULL", config.get("name"))
                    .forEach(row -> stopped.put(row[0], row[1]));
            }
            return Map.of("stopped", stopped);
        } catch (SQLException error) {
            return Map.of("error", String.valueOf(error.getMessage()).replaceAll("\\s+", " "));
        }
    }
}
