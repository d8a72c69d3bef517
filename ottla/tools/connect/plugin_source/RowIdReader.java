package ottla.connect;

import io.debezium.data.Envelope;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * Reads all rows of a table without a key. A row's id is its place on the disk, so a later copy replaces it.
 *
 * <p>No key tells which changes in the log these rows include, so it also knows which transactions it sees.
 */
final class RowIdReader implements TableSnapshot.Reader {
    static final String APPLICATION = "ottla snapshot";
    private static final Schema SOURCE = SchemaBuilder.struct()
        .field("schema", Schema.STRING_SCHEMA).field("table", Schema.STRING_SCHEMA).build();
    private static final int ROWS_AT_ONCE = 2_048;
    private static final long CHARACTERS_AT_ONCE = 32 << 20;

    private final Database database;
    private final List<Column> columns;
    private final String topic;
    private final Schema rowSchema;
    private final Envelope envelope;
    private final Struct source;
    private final ResultSet rows;
    /** The log has only the lower 32 bits of a transaction's id. */
    private final int firstUnseen;
    private final Set<Integer> running;
    private boolean isAtEnd;

    RowIdReader(Map<String, String> config, Table table, List<Column> columns) throws SQLException {
        this.columns = columns;
        topic = Topics.of(config, table.fullName());
        SchemaBuilder schema = SchemaBuilder.struct().name(topic + ".Value").optional();
        columns.forEach(column -> schema.field(column.name(), GeneratedColumns.schema(column)));
        rowSchema = schema.build();
        envelope = Envelope.defineSchema().withName(topic + ".Envelope").withRecord(rowSchema).withSource(SOURCE).build();
        source = new Struct(SOURCE).put("schema", table.schema()).put("table", table.name());
        Map<String, String> settings = new HashMap<>(config);
        settings.put("driver.ApplicationName", APPLICATION);
        database = new Database(settings);
        try {
            database.beginReading(table);
            String[] snapshot = database.value("SELECT txid_current_snapshot()").split(":", -1);
            firstUnseen = (int) Long.parseLong(snapshot[1]);
            running = Arrays.stream(snapshot[2].split(",")).filter(id -> !id.isEmpty())
                .map(id -> (int) Long.parseLong(id)).collect(Collectors.toSet());
            rows = database.cursor("SELECT concat(tableoid, ctid)"
                + columns.stream().map(column -> ", " + GeneratedColumns.expression(column)).collect(Collectors.joining())
                + " FROM " + table.quoted());
        } catch (SQLException error) {
            database.close();
            throw error;
        }
    }

    /** Whether its rows have the changes of a committed transaction. */
    boolean sees(long transaction) {
        return (int) transaction - firstUnseen < 0 && !running.contains((int) transaction);
    }

    @Override
    public List<SourceRecord> read() throws SQLException {
        List<SourceRecord> records = new ArrayList<>();
        long characters = 0;
        while (!isAtEnd && records.size() < ROWS_AT_ONCE && characters < CHARACTERS_AT_ONCE) {
            if (!rows.next()) {
                isAtEnd = true;
                database.close();  // A migration would wait for its lock.
                break;
            }
            Struct row = new Struct(rowSchema);
            for (int index = 0; index < columns.size(); index++) {
                String text = rows.getString(index + 2);
                if (text != null) {
                    row.put(columns.get(index).name(), GeneratedColumns.value(columns.get(index), text));
                    characters += text.length();
                }
            }
            Struct key = RowIds.key(rows.getString(1));
            records.add(new SourceRecord(null, null, topic, key.schema(), key,
                envelope.schema(), envelope.read(row, source, Instant.now())));
        }
        return records;
    }

    @Override
    public boolean isAtEnd() {
        return isAtEnd;
    }

    @Override
    public void close() {
        database.close();
    }
}
