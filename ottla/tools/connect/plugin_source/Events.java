package ottla.connect;

import java.nio.ByteBuffer;
import java.util.List;
import java.util.Map;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.source.SourceRecord;

/** Reads the records of Debezium's task, before any transformation. */
final class Events {
    /** Of the messages that heartbeats and snapshots write to PostgreSQL's log. */
    static final String MESSAGE_PREFIX = "ottla";

    private Events() {}

    /** Returns the table of a row or a change; null for any other record. */
    static String table(SourceRecord record) {
        if (!(record.value() instanceof Struct event) || event.schema().field("after") == null) {
            return null;
        }
        Struct source = event.getStruct("source");
        return source.getString("schema") + "." + source.getString("table");
    }

    /** Returns the values of the key, which unlike a Struct compare without their schema. */
    static List<Object> key(SourceRecord record) {
        return !(record.key() instanceof Struct key) ? List.of() : key.schema().fields().stream()
            .map(field -> key.getWithoutDefault(field.name()))
            .map(value -> value instanceof byte[] bytes ? ByteBuffer.wrap(bytes) : value).toList();
    }

    /** Returns the id of a change's transaction. */
    static long transaction(SourceRecord record) {
        return ((Struct) record.value()).getStruct("source").getInt64("txId");
    }

    static boolean isSnapshotRow(SourceRecord record) {
        return table(record) != null && "r".equals(((Struct) record.value()).get("op"));
    }

    static boolean isOwnMessage(SourceRecord record) {
        return record.value() instanceof Struct event && event.schema().field("message") != null
            && event.get("message") instanceof Struct message && MESSAGE_PREFIX.equals(message.get("prefix"));
    }

    static boolean isInSnapshot(Map<String, ?> offset) {
        return offset.containsKey("snapshot") && !"INCREMENTAL".equals(offset.get("snapshot"))
            && !Boolean.TRUE.equals(offset.get("snapshot_completed"));
    }

    /** Whether all rows of a snapshot came before this record. Debezium ends each with a heartbeat. */
    static boolean followsSnapshot(SourceRecord record) {
        return !isSnapshotRow(record) && position(record) > 0 && !isInSnapshot(record.sourceOffset());
    }

    /** Returns a position in PostgreSQL's log; transactions that committed before it came earlier. */
    static long position(SourceRecord record) {
        return record.sourceOffset() != null && record.sourceOffset().get("lsn") instanceof Long lsn ? lsn : 0;
    }
}
