package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.connect.errors.ConnectException;

/**
 * The publication and the replication slot of a connector: checked, created and dropped.
 *
 * <p>PostgreSQL rejects UPDATE and DELETE on a published table without a replica identity. Debezium
 * publishes whatever its filter matches at each start, so this class publishes in its place.
 */
final class Publication {
    static final String MODE = "publication.autocreate.mode";
    private static final String OWNER = "Ottla connector ";
    /** A WAL sender notices within this time that its task has stopped. */
    private static final long SLOT_RELEASE_MS = 10_000;

    private Publication() {}

    static String name(Map<String, String> config) {
        return config.getOrDefault("publication.name", "dbz_publication");
    }

    static String slot(Map<String, String> config) {
        return config.getOrDefault("slot.name", "debezium");
    }

    static boolean isCreatedByConnector(Map<String, String> config) {
        return Set.of("filtered", "all_tables").contains(mode(config));
    }

    private static String mode(Map<String, String> config) {
        boolean isUsed = config.getOrDefault("plugin.name", "decoderbufs").equals("pgoutput");
        return isUsed ? config.getOrDefault(MODE, "all_tables") : "unused";
    }

    /** Returns every reason why the connector would not work or would harm the database; {@code before} is empty for a new one. */
    static List<String> problems(Map<String, String> config, Map<String, String> before) {
        List<String> problems = new ArrayList<>();
        try (Database database = new Database(config)) {
            checkServer(database, config, before.isEmpty(), problems);
            checkPublication(database, config, problems);
            Selection selection = Selection.of(Table.readAll(database, config), config);
            problems.addAll(selection.missing());
            selection.rejected().forEach((table, why) -> problems.add("table " + table.fullName() + " " + why));
            if (!selection.rejected().isEmpty()) {
                problems.add("to leave a table out, name it with --exclude-table, or the others with --table");
            } else if (selection.tables().isEmpty() && selection.missing().isEmpty()) {
                problems.add("the database has no tables to copy");
            }
            if (problems.isEmpty()) {
                problems.addAll(Masks.problems(database, config, before, selection.tables()));
            }
            if (mode(config).equals("disabled")) {
                Set<String> published = published(database, config);
                selection.tables().stream()
                    .filter(table -> !published.contains(table.fullName()))
                    .forEach(table -> problems.add("publication " + name(config) + " lacks table "
                        + table.fullName() + " (ALTER PUBLICATION ... ADD TABLE, with "
                        + "publish_via_partition_root for a partitioned table)"));
            }
        } catch (SQLException error) {
            problems.add("cannot check the database: " + error.getMessage());
        }
        return problems;
    }

    static Set<String> published(Database database, Map<String, String> config) throws SQLException {
        return database
            .rows("SELECT schemaname || '.' || tablename FROM pg_publication_tables WHERE pubname = ?", name(config))
            .stream().map(row -> row[0]).collect(Collectors.toSet());
    }

    private static void checkServer(Database database, Map<String, String> config, boolean isNew,
                                    List<String> problems) throws SQLException {
        String level = database.value("SHOW wal_level");
        if (!level.equals("logical")) {
            problems.add("wal_level is " + level
                + " (ALTER SYSTEM SET wal_level = logical, then restart PostgreSQL)");
        }
        List<String[]> slots = database.rows(
            "SELECT active, database = current_database() FROM pg_replication_slots WHERE slot_name = ?",
            slot(config));
        boolean isOwnSenderRunning = !isNew && !slots.isEmpty() && "t".equals(slots.get(0)[0]);
        try {
            Database.tryReplication(config);
        } catch (SQLException error) {
            boolean isFull = "53300".equals(error.getSQLState());
            if (!(isFull && isOwnSenderRunning)) {
                problems.add("the user cannot open a replication connection: " + error.getMessage()
                    + (isFull ? " (raise max_wal_senders)" : " (ALTER ROLE ... REPLICATION)"));
            }
        }
        if (slots.isEmpty()) {
            if (database.isTrue("SELECT count(*) >= current_setting('max_replication_slots')::int "
                    + "FROM pg_replication_slots")) {
                problems.add("all replication slots are in use (raise max_replication_slots, or drop one)");
            }
        } else if (!"t".equals(slots.get(0)[1]) || isNew && "t".equals(slots.get(0)[0])) {
            problems.add("replication slot " + slot(config)
                + " is used by something else (choose another name for the connector)");
        }
    }

    private static void checkPublication(Database database, Map<String, String> config,
                                         List<String> problems) throws SQLException {
        if (!isCreatedByConnector(config)) {
            return;
        }
        String owned = database.value(
            "SELECT pg_has_role(pubowner, 'USAGE') FROM pg_publication WHERE pubname = ?", name(config));
        if (owned == null && mode(config).equals("all_tables")) {
            problems.add(MODE + "=all_tables makes UPDATE and DELETE fail in every table that is "
                + "created without a primary key (set it to filtered)");
        } else if (owned == null && database.isTrue("SELECT pg_is_in_recovery()")) {
            problems.add("the server is a standby, where no publication can be created (use the primary)");
        } else if (owned == null
                && !database.isTrue("SELECT has_database_privilege(current_database(), 'CREATE')")) {
            problems.add("the user may not create a publication (GRANT CREATE ON DATABASE)");
        } else if (belongsToAnother(database, config)) {
            problems.add("publication " + name(config) + " belongs to " + comment(database, config)
                + " (choose another name for the connector)");
        } else if ("f".equals(owned) && mode(config).equals("filtered")) {
            problems.add("publication " + name(config) + " belongs to another user (--set " + MODE
                + "=disabled uses it as it is)");
        }
    }

    private static String comment(Database database, Map<String, String> config) throws SQLException {
        String comment = database.value(
            "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = ?", name(config));
        return comment == null ? "" : comment;
    }

    private static boolean belongsToAnother(Database database, Map<String, String> config) throws SQLException {
        String comment = comment(database, config);
        return comment.startsWith(OWNER) && !comment.equals(OWNER + config.get("name"));
    }

    static boolean isManaged(Map<String, String> config) {
        return mode(config).equals("filtered");
    }

    /** Makes the publication hold exactly these tables. */
    static void publish(Database database, Map<String, String> config, List<Table> tables)
            throws SQLException {
        if (belongsToAnother(database, config) || !isSlotReleased(database, config)) {
            throw new ConnectException("replication slot " + slot(config) + " is used by something else");
        }
        if (database.isTrue("SELECT pg_is_in_recovery()")) {
            return;
        }
        String publication = Database.identifier(name(config));
        // The task adds the others later.
        String list = tables.stream().filter(table -> !table.hasRowIds() || allowWrites(database, table)).map(table -> "ONLY " + table.quoted()).collect(Collectors.joining(", "));
        boolean exists = database.isTrue("SELECT true FROM pg_publication WHERE pubname = ?", name(config));
        List<String> statements = new ArrayList<>();
        if (!exists) {
            statements.add("CREATE PUBLICATION " + publication);
            statements.add("COMMENT ON PUBLICATION " + publication + " IS "
                + Database.literal(OWNER + config.get("name")));
        }
        if (database.version() >= 13) {
            statements.add("ALTER PUBLICATION " + publication + " SET (publish_via_partition_root = true)");
        }
        if (!list.isEmpty()) {
            statements.add("ALTER PUBLICATION " + publication + " SET TABLE " + list);
        }
        database.run(String.join("; ", statements));
    }

    /** Returns whether a table accepts UPDATE and DELETE while it is published, after an attempt to make it so. */
    static boolean allowWrites(Database database, Table table) {
        if (table.breaksWrites() && table.hasRowIds()) {
            try {
                RowIds.logWholeRows(database, table);
                return true;
            } catch (SQLException inUse) {
                return false;
            }
        }
        return !table.breaksWrites();
    }

    static void add(Database database, Map<String, String> config, Table table) throws SQLException {
        if (table.hasRowIds() && !allowWrites(database, table)) {
            throw new SQLException("it has no primary key, and is waiting for a moment without transactions (or ALTER TABLE "
                + table.quoted() + " REPLICA IDENTITY FULL)");
        }
        database.run("ALTER PUBLICATION " + Database.identifier(name(config)) + " ADD TABLE ONLY " + table.quoted());
    }

    static void withdraw(Database database, Map<String, String> config, Table table) throws SQLException {
        database.run("ALTER PUBLICATION " + Database.identifier(name(config)) + " DROP TABLE ONLY " + table.quoted());
    }

    /** Drops the slot and the publication of a stopped connector; returns what the user must still do. */
    static List<String> drop(Map<String, String> config) {
        String dropSlot = "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
            + "WHERE slot_name = " + Database.literal(slot(config)).substring(1);
        String dropPublication = "DROP PUBLICATION IF EXISTS " + Database.identifier(name(config));
        try (Database database = new Database(config)) {
            if (belongsToAnother(database, config)) {
                return List.of();
            }
            if (!isSlotReleased(database, config)) {
                throw new SQLException("the slot is still in use");
            }
            database.run(dropSlot + " AND database = current_database()");
            if (!isCreatedByConnector(config)) {
                return List.of();
            }
            if (name(config).startsWith("ottla_") || comment(database, config).startsWith(OWNER)) {
                database.run(dropPublication);
            } else if (database.isTrue("SELECT true FROM pg_publication WHERE pubname = ?", name(config))) {
                return List.of("its publication stays, because others may use it; if none does, run: "
                    + dropPublication + ";");
            }
            return List.of();
        } catch (SQLException error) {
            return List.of("cannot clean up the database (" + error.getMessage() + "); PostgreSQL keeps "
                + "its log until you run: " + dropSlot + ";"
                + (isCreatedByConnector(config) ? " " + dropPublication + ";" : ""));
        }
    }

    private static boolean isSlotReleased(Database database, Map<String, String> config) throws SQLException {
        long deadlineNs = System.nanoTime() + SLOT_RELEASE_MS * 1_000_000;
        while (database.isTrue("SELECT active FROM pg_replication_slots WHERE slot_name = ?", slot(config))) {
            if (System.nanoTime() - deadlineNs > 0) {
                return false;
            }
            database.value("SELECT pg_sleep(0.1)");
        }
        return true;
    }
}
