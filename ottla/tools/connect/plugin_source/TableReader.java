package ottla.connect;

import io.debezium.connector.postgresql.PostgresConnectorTask;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.metrics.PluginMetrics;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTaskContext;
import org.apache.kafka.connect.storage.OffsetStorageReader;

/**
 * Reads all rows of one table with a second task of Debezium, so that keys and values have the same
 * bytes as in the first snapshot. It needs no replication slot, and no signal table.
 */
final class TableReader implements TableSnapshot.Reader {
    private final PostgresConnectorTask task = new PostgresConnectorTask();
    private boolean isAtEnd;

    void start(Map<String, String> debezium, Table table) {
        Map<String, String> settings = new HashMap<>(debezium);
        settings.keySet().removeIf(key -> key.matches(
            "(signal|notification|slot|heartbeat)\\..*|snapshot\\.(include\\.collection\\.list|delay\\.ms|max\\.threads)"));
        settings.put("table.include.list", Selection.includeList(List.of(table)));
        settings.put("snapshot.mode", "initial_only");
        settings.put("slot.name", "none_for_ottla_snapshot");
        settings.put("heartbeat.interval.ms", "10000");
        settings.put("poll.interval.ms", "50");
        settings.put("errors.max.retries", "0");
        settings.put("custom.metric.tags", "ottla=snapshot");  // Or its JMX names are taken.
        task.initialize(new WithoutOffsets(settings));
        task.start(settings);
    }

    @Override
    public List<SourceRecord> read() throws InterruptedException {
        List<SourceRecord> rows = new ArrayList<>();
        List<SourceRecord> polled = task.poll();
        for (SourceRecord record : polled == null ? List.<SourceRecord>of() : polled) {
            if (Events.table(record) != null) {
                rows.add(record);
            }
            isAtEnd |= Events.followsSnapshot(record);
        }
        return rows;
    }

    @Override
    public boolean isAtEnd() {
        return isAtEnd;
    }

    @Override
    public void close() {
        task.stop();
    }

    private record WithoutOffsets(Map<String, String> configs) implements SourceTaskContext, OffsetStorageReader {
        @Override
        public OffsetStorageReader offsetStorageReader() {
            return this;
        }

        @Override
        public PluginMetrics pluginMetrics() {
            return null;
        }

        @Override
        public <T> Map<String, Object> offset(Map<String, T> partition) {
            return null;
        }

        @Override
        public <T> Map<Map<String, T>, Map<String, Object>> offsets(Collection<Map<String, T>> partitions) {
            return new HashMap<>();
        }
    }
}
