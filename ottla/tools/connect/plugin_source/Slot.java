package ottla.connect;

import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Measures the write-ahead log that a connector's replication slot retains, whether or not its task runs. */
final class Slot {
    private static final String END_OF_LOG =
        "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END";
    /** Health checks wait for the result. */
    private static final String TIMEOUT_S = "3";

    private Slot() {}

    static long endOfLog(Database database) throws SQLException {
        return Long.parseLong(database.value("SELECT " + END_OF_LOG + " - '0/0'"));
    }

    /** Returns the fields of Slot in ottla/tools/connect/postgres.py. */
    static Map<String, Object> describe(Map<String, String> config) {
        Map<String, String> impatient = new HashMap<>(config);
        List.of("login", "connect", "socket").forEach(kind -> impatient.put("driver." + kind + "Timeout", TIMEOUT_S));
        try (Database database = new Database(impatient)) {
            List<String[]> rows = database.rows("""
                SELECT greatest(%s - restart_lsn, 0), to_jsonb(slot) ->> 'wal_status',
                  coalesce((SELECT setting::bigint FROM pg_settings WHERE name = 'max_slot_wal_keep_size'), -1)
                FROM pg_replication_slots slot WHERE slot_name = ?""".formatted(END_OF_LOG), Publication.slot(config));
            if (rows.isEmpty()) {
                return Map.of();
            }
            String[] row = rows.get(0);
            return Map.of("retained_bytes", Long.valueOf(row[0]), "is_lost", "lost".equals(row[1]),
                "limit_bytes", Math.max(0, Long.parseLong(row[2]) << 20));
        } catch (SQLException error) {
            return Map.of("error", String.valueOf(error.getMessage()).replaceAll("\\s+", " "));
        }
    }
}
