package ottla.connect;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Types;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/** A connection to a connector's database, opened with the settings that Debezium uses. */
final class Database implements AutoCloseable {
    /** For connecting and for one statement: a database that needs longer is unavailable. */
    private static final int TIMEOUT_S = 30;
    /** A statement that waits for a lock makes the application's own DDL wait behind it. */
    private static final int LOCK_TIMEOUT_S = 5;
    /** Large rows must not fill the heap. */
    private static final int FETCHED_ROWS = 256;

    private final Connection connection;
    /** Precedes each statement. The settings end with its transaction, because a pooler may share the connection. */
    private final String settings;

    Database(Map<String, String> config) throws SQLException {
        connection = connect(config, Map.of());
        // Compiling a catalog query takes far longer than running it.
        settings = "SELECT set_config('lock_timeout', '" + LOCK_TIMEOUT_S + "s', true), set_config('bytea_output', 'hex', true)"
            + (version() >= 11 ? ", set_config('jit', 'off', true); " : "; ");
    }

    /** Throws unless the user may replicate and the server has a free WAL sender. */
    static void tryReplication(Map<String, String> config) throws SQLException {
        connect(config, Map.of("replication", "database", "preferQueryMode", "simple")).close();
    }

    private static Connection connect(Map<String, String> config, Map<String, String> more)
            throws SQLException {
        Properties properties = new Properties();
        properties.put("ApplicationName", "ottla connect");
        properties.put("loginTimeout", String.valueOf(TIMEOUT_S));
        properties.put("socketTimeout", String.valueOf(TIMEOUT_S));
        properties.put("binaryTransfer", "false");
        // The driver would otherwise leave prepared statements and settings on a pooler's connection.
        properties.put("prepareThreshold", "0");
        properties.put("assumeMinServerVersion", "10");
        for (String prefix : List.of("database.", "driver.")) {
            config.forEach((key, value) -> {
                if (key.startsWith(prefix) && value != null) {
                    properties.put(key.substring(prefix.length()), value);
                }
            });
        }
        properties.putAll(more);
        String host = properties.getProperty("hostname", "localhost");
        String url = "jdbc:postgresql://%s:%s/%s".formatted(
            host.contains(":") && !host.startsWith("[") && !host.contains(",") ? "[" + host + "]" : host,
            properties.getProperty("port", "5432"),
            URLEncoder.encode(properties.getProperty("dbname", ""), StandardCharsets.UTF_8));
        Connection opened = new org.postgresql.Driver().connect(url, properties);
        if (opened == null) {
            throw new SQLException(url + " is not a valid address");
        }
        return opened;
    }

    /** Returns the rows of a query as text. PostgreSQL infers the types of the parameters. */
    List<String[]> rows(String sql, String... parameters) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(settings + sql)) {
            for (int index = 0; index < parameters.length; index++) {
                statement.setObject(index + 1, parameters[index], Types.OTHER);
            }
            List<String[]> rows = new ArrayList<>();
            statement.execute();
            statement.getMoreResults();
            try (ResultSet result = statement.getResultSet()) {
                while (result.next()) {
                    String[] row = new String[result.getMetaData().getColumnCount()];
                    for (int index = 0; index < row.length; index++) {
                        row[index] = result.getString(index + 1);
                    }
                    rows.add(row);
                }
            }
            return rows;
        }
    }

    /** Returns the first value of a query, or null if it has no rows. */
    String value(String sql, String... parameters) throws SQLException {
        List<String[]> rows = rows(sql, parameters);
        return rows.isEmpty() ? null : rows.get(0)[0];
    }

    boolean isTrue(String sql, String... parameters) throws SQLException {
        return "t".equals(value(sql, parameters));
    }

    int version() throws SQLException {
        return connection.getMetaData().getDatabaseMajorVersion();
    }

    /** Runs statements; several of them are one transaction. */
    void run(String sql) throws SQLException {
        try (var statement = connection.createStatement()) {
            statement.setEscapeProcessing(false);
            statement.execute(settings + sql);
        }
    }

    /** Makes all further queries see the table as it is now. */
    void beginReading(Table table) throws SQLException {
        connection.setAutoCommit(false);
        try (var statement = connection.createStatement()) {
            // The lock comes before the snapshot, in which a table that was rewritten meanwhile would be empty.
            statement.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ, READ ONLY; SET LOCAL lock_timeout = '"
                + LOCK_TIMEOUT_S + "s'; LOCK " + table.quoted() + " IN ACCESS SHARE MODE");
        }
    }

    /** Returns the rows of a query, a few at a time; it follows {@link #beginReading}. */
    ResultSet cursor(String sql) throws SQLException {
        var statement = connection.createStatement();
        statement.setEscapeProcessing(false);
        statement.setFetchSize(FETCHED_ROWS);
        return statement.executeQuery(sql);
    }

    static String identifier(String name) {
        return '"' + name.replace("\"", "\"\"") + '"';
    }

    static String literal(String text) {
        return "E'" + text.replace("\\", "\\\\").replace("'", "''") + "'";
    }

    @Override
    public void close() {
        try {
            connection.close();
        } catch (SQLException ignored) {
            // The connection is broken already.
        }
    }
}
