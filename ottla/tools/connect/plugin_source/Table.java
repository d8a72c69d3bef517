package ottla.connect;

import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/**
 * A table as PostgreSQL's catalog describes it.
 *
 * @param root the partitioned table that this is a partition of; null if it is not a partition
 * @param breaksWrites whether PostgreSQL rejects UPDATE and DELETE once the table is published
 * @param hasRowIds whether it has no key, and is copied with {@link RowIds}
 * @param problem why the table cannot be copied, with the remedy; null if it can
 * @param addKey the statement that gives it a primary key
 * @param attached the partitions that were tables of their own
 */
record Table(String schema, String name, boolean isTable, String root, boolean isPublished,
             boolean breaksWrites, boolean hasRowIds, String problem, String addKey, String attached, Shape shape) {

    private static final String DEFINITION = """
        SELECT left(md5(string_agg(attrelid || ' ' || xmin, ' ' ORDER BY attnum)), 8) FROM pg_attribute
        WHERE attrelid = %s AND attnum > 0""";

    private static final String CATALOG = """
        WITH RECURSIVE tree(root, member) AS (
          SELECT oid, oid FROM pg_class WHERE relkind IN ('r', 'p') AND relpersistence <> 't'
          UNION ALL
          SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = member
          JOIN pg_class ON pg_class.oid = inhrelid AND relispartition
        ), members AS (
          SELECT root,
            bool_or(m.relkind = 'r' AND NOT (m.relreplident = 'f' OR EXISTS (
              SELECT FROM pg_index WHERE indrelid = m.oid AND indimmediate AND indisvalid AND
                (m.relreplident = 'd' AND indisprimary OR m.relreplident = 'i' AND indisreplident)
            ))) AS no_identity,
            bool_or(m.relreplident = 'i' AND EXISTS (
              SELECT FROM pg_index WHERE indrelid = m.oid AND indisunique AND NOT indisreplident
            ) AND NOT EXISTS (
              SELECT FROM pg_index WHERE indrelid = m.oid AND indisprimary AND indisreplident
            )) AS other_identity,
            bool_or(m.relpersistence = 'u' OR m.relkind = 'f') AS unlogged,
            string_agg(m.oid || ':' || m.relfilenode, ' ') FILTER (WHERE m.oid <> root) AS files,
            string_agg(m.oid || ':' || m.relfilenode, ' ') FILTER (WHERE m.oid <> root AND EXISTS (
              -- ATTACH PARTITION updates every column's entry, so none is from the command that created the table.
              SELECT FROM pg_type t WHERE t.oid = m.reltype AND NOT EXISTS (
                SELECT FROM pg_attribute a WHERE attrelid = m.oid AND attnum > 0 AND a.xmin = t.xmin AND a.cmin = t.cmin)
            )) AS attached
          FROM tree JOIN pg_class m ON m.oid = member GROUP BY root
        ), roots AS (
          SELECT member, min(nspname || '.' || relname) AS name FROM tree
          JOIN pg_class r ON r.oid = root AND NOT r.relispartition AND root <> member
          JOIN pg_namespace n ON n.oid = r.relnamespace GROUP BY member
        ), labels(type, label) AS (
          SELECT enumtypid, string_agg(left(md5(oid || enumlabel::text), 6), ' ' ORDER BY oid) FROM pg_enum GROUP BY 1
          UNION ALL
          SELECT reltype, left(md5(string_agg(attnum || ' ' || atttypid, ' ' ORDER BY attnum)), 6)
          FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid WHERE relkind = 'c' GROUP BY 1
        ), used AS (
          SELECT attrelid, string_agg(DISTINCT label, ' ') AS labels FROM labels
          JOIN pg_type t ON type = CASE WHEN typtype = 'd' THEN typbasetype WHEN typelem <> 0 THEN typelem ELSE t.oid END
          JOIN pg_attribute ON atttypid = t.oid GROUP BY 1
        )
        SELECT n.nspname, c.relname, c.relkind, roots.name,
          EXISTS (SELECT FROM pg_publication p WHERE pubname = ? AND (puballtables OR EXISTS (
            SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = c.oid))),
          no_identity, other_identity, unlogged,
          (SELECT indkey::text FROM pg_index WHERE indrelid = c.oid
            AND (indisprimary OR indisreplident) ORDER BY indisprimary DESC LIMIT 1),
          EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisprimary AND NOT indimmediate),
          c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid),
          pg_has_role(c.relowner, 'USAGE'),
          has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'),
          row_security_active(c.oid),
          a.twins, c.oid, a.columns, files, attached,
          c.relfilenode || ' ' || (SELECT xmin FROM pg_type WHERE oid = c.reltype), used.labels, (%s),
          format('ALTER TABLE %%I.%%I ADD COLUMN %%s bigserial, ADD PRIMARY KEY (%%3$s%%s)%%s',
            n.nspname, c.relname, CASE WHEN a.has_id THEN 'ottla_row_id' ELSE 'id' END,
            (SELECT string_agg(DISTINCT ', ' || quote_ident(attname), '') FROM pg_partitioned_table
              JOIN pg_attribute ON attrelid = partrelid AND attnum = ANY (partattrs)
              WHERE c.relkind = 'p' AND partrelid IN (SELECT member FROM tree WHERE tree.root = c.oid)),
            CASE WHEN c.relreplident IN ('n', 'i') THEN ', REPLICA IDENTITY DEFAULT' END),
          EXISTS (SELECT FROM pg_attribute g WHERE attrelid = c.oid AND NOT attisdropped
            AND attnum > 0 AND (attname = ? OR %s))
        FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
        LEFT JOIN members ON members.root = c.oid LEFT JOIN roots ON roots.member = c.oid
        LEFT JOIN used ON used.attrelid = c.oid,
        LATERAL (
          SELECT count(*) > count(DISTINCT lower(attname)) AS twins,
            bool_or(lower(attname) = 'id') AS has_id, string_agg(entry, ' ') AS columns
          FROM (
            SELECT attname,
              attnum || ':' || left(md5(attname || ' ' || atttypid || ' ' ||
                CASE WHEN atttypid = 'varchar'::regtype THEN 0 ELSE atttypmod END), 6) AS entry
            FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
            ORDER BY attnum
          ) each_column
        ) a
        WHERE c.relkind IN ('r', 'p', 'v', 'm', 'f') AND c.relname <> 'spatial_ref_sys'
          AND n.nspname !~ '^pg_' AND n.nspname <> 'information_schema'
        ORDER BY 1, 2""";

    static List<Table> readAll(Database database, Map<String, String> config) throws SQLException {
        int version = database.version();
        String sql = CATALOG.formatted(DEFINITION.formatted("c.oid"), version >= 12 ? "attgenerated <> ''" : "false");
        List<Table> tables = new ArrayList<>();
        boolean supportsRowIds = needsKey(config) && RowIds.areSupported(config);
        for (String[] row : database.rows(sql, Publication.name(config), RowIds.COLUMN.name())) {
            // A generated column is not in the log, and could not be looked up.
            boolean hasRowIds = row[8] == null && supportsRowIds && !isSet(row[23]);
            String key = hasRowIds ? String.valueOf(RowIds.COLUMN.number()) : text(row[8]);
            tables.add(new Table(
                row[0], row[1], "rp".contains(row[2]), row[3], isSet(row[4]), isSet(row[5]), hasRowIds,
                problem(row, config, version, hasRowIds), row[22], text(row[18]),
                new Shape(row[15], key, text(row[16]), text(row[17]), text(row[19]), text(row[20]),
                    text(row[21]), "")));
        }
        return tables;
    }

    /** Returns the {@link Shape#definition} of the table that has this table's name now. */
    static String definition(Database database, Table table) throws SQLException {
        return text(database.value(DEFINITION.formatted("to_regclass(?)"), table.quoted()));
    }

    static boolean isCompacted(Map<String, String> config) {
        return config.getOrDefault("topic.creation.default.cleanup.policy", "").contains("compact");
    }

    /** Returns the ids of tables and their partitions, as the text of an array. */
    static String ids(List<Table> tables) {
        return tables.stream().map(table -> (table.shape.id() + " " + table.shape.partitions()).strip())
            .collect(Collectors.joining(",", "{", "}")).replaceAll(":\\d+", "").replace(' ', ',');
    }

    static long estimatedRows(Database database, List<Table> tables) throws SQLException {
        return Long.parseLong(database.value("""
            SELECT coalesce(sum(CASE WHEN reltuples > 0 THEN reltuples::bigint ELSE pg_stat_get_live_tuples(oid) END), 0)
            FROM pg_class WHERE relkind = 'r' AND oid = ANY (?::oid[])""", ids(tables)));
    }

    private static boolean needsKey(Map<String, String> config) {
        return !config.containsKey("message.key.columns") && isCompacted(config);
    }

    private static String problem(String[] row, Map<String, String> config, int version, boolean hasRowIds) {
        boolean needsKey = needsKey(config) && !hasRowIds;
        boolean setsIdentity = config.containsKey("replica.identity.autoset.values") || hasRowIds;
        if (!"rp".contains(row[2])) {
            return "is a view or a foreign table, whose changes PostgreSQL does not log";
        } else if (isSet(row[7])) {
            return "is unlogged, or has an unlogged or foreign partition (ALTER TABLE ... SET LOGGED)";
        } else if (row[8] == null && (needsKey || isSet(row[5]) && !setsIdentity)) {
            return "has no primary key, which it needs for its generated columns or the connector's settings (" + row[22] + ")";
        } else if (isSet(row[9]) && (needsKey || isSet(row[5]))) {
            return "has a deferrable primary key, which does not identify rows in PostgreSQL's log";
        } else if (isSet(row[5]) && !setsIdentity || isSet(row[6]) && needsKey) {
            return "has a replica identity that lacks its primary key, or a partition has "
                + "(ALTER TABLE ... REPLICA IDENTITY DEFAULT)";
        } else if (isSet(row[10])) {
            return "has tables that inherit from it, whose changes are not logged as its own";
        } else if (row[2].equals("p") && version < 13) {
            return "is partitioned, which needs PostgreSQL 13 (or name its partitions with --table)";
        } else if (!isSet(row[11]) && !isSet(row[4]) && Publication.isCreatedByConnector(config)) {
            return "belongs to another user, and only its owner can publish it (GRANT owner TO user)";
        } else if (!isSet(row[12])) {
            return "cannot be read by this user (GRANT USAGE ON SCHEMA, GRANT SELECT)";
        } else if (isSet(row[13])) {
            return "hides rows from this user by row-level security (ALTER ROLE ... BYPASSRLS)";
        } else if (isSet(row[14])) {
            return "has columns whose names differ only in case (ALTER TABLE ... RENAME COLUMN)";
        }
        return null;
    }

    private static boolean isSet(String flag) {
        return "t".equals(flag);
    }

    private static String text(String value) {
        return value == null ? "" : value;
    }

    String fullName() {
        return schema + "." + name;
    }

    String quoted() {
        return Database.identifier(schema) + "." + Database.identifier(name);
    }
}
