package ottla.connect;

import java.sql.SQLException;
import java.util.List;

/**
 * A column as PostgreSQL's catalog describes it.
 *
 * @param type a type that every database has: the base type of a domain, and text for other own types
 * @param typeId the id of the base type
 */
record Column(int number, String name, String type, int typeId, boolean isGenerated) {
    private static final String CATALOG = """
        WITH RECURSIVE walk(number, depth, id, modifier, is_array, base) AS (
          SELECT attnum, 0, atttypid, atttypmod, false, atttypid FROM pg_attribute
          WHERE attrelid = ?::oid AND attnum > 0 AND NOT attisdropped
          UNION ALL
          SELECT number, depth + 1, CASE WHEN typtype = 'd' THEN typbasetype ELSE typelem END,
            CASE WHEN typtype = 'd' THEN typtypmod ELSE modifier END, is_array OR typtype <> 'd',
            CASE WHEN typtype = 'd' AND NOT is_array THEN typbasetype ELSE base END
          FROM walk JOIN pg_type t ON t.oid = id
          WHERE typtype = 'd' OR NOT is_array AND EXISTS (SELECT FROM pg_type e WHERE e.oid = t.typelem AND e.typarray = t.oid)
        )
        SELECT DISTINCT ON (number) number, attname,
          CASE WHEN id < 10000 THEN format_type(id, modifier) ELSE 'text' END || CASE WHEN is_array THEN '[]' ELSE '' END,
          base::int, coalesce(to_jsonb(a) ->> 'attgenerated', '') <> ''
        FROM walk JOIN pg_attribute a ON attrelid = ?::oid AND attnum = number ORDER BY number, depth DESC""";

    static List<Column> readAll(Database database, Table table) throws SQLException {
        return database.rows(CATALOG, table.shape().id(), table.shape().id()).stream().map(row -> new Column(
            Integer.parseInt(row[0]), row[1], row[2], Integer.parseInt(row[3]), "t".equals(row[4]))).toList();
    }

    boolean isArray() {
        return type.endsWith("[]");
    }
}
