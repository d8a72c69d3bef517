package ottla.connect;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceRecord;

/**
 * A flat map that a task stores among its offsets, in the transaction of its records. It survives
 * restarts, every worker can show it, and it is deleted with the connector.
 */
abstract class StoredState {
    protected final TreeMap<String, String> state = new TreeMap<>();
    private final Map<String, String> partition;
    private Map<String, String> stored;

    StoredState(Map<String, String> partition, Map<String, Object> offset) {
        this.partition = partition;
        if (offset != null) {
            offset.forEach((key, value) -> state.put(key, String.valueOf(value)));
        }
        stored = Map.copyOf(state);
    }

    static boolean isCarriedBy(SourceRecord record) {
        return record.sourcePartition() != null && record.sourcePartition().containsKey("ottla");
    }

    /** Appends a record if the state has changed, and returns whether it has: offsets are stored only with one. */
    boolean store(List<SourceRecord> records, String topic) {
        boolean hasChanged = !state.equals(stored);
        if (hasChanged) {
            stored = Map.copyOf(state);
            records.add(new SourceRecord(partition, stored, topic,
                Schema.STRING_SCHEMA, partition.get("ottla"), Schema.STRING_SCHEMA, "changed"));
        }
        return hasChanged;
    }

    /** Returns the record with this state in place of its own offset. */
    SourceRecord carriedBy(SourceRecord record) {
        return new SourceRecord(partition, stored, record.topic(), record.kafkaPartition(), record.keySchema(),
            record.key(), record.valueSchema(), record.value(), record.timestamp(), record.headers());
    }
}
