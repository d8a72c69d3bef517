package ottla.connect;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;
import org.apache.kafka.connect.source.SourceTaskContext;

/** A task that passes every call on to another; subclasses add to it. */
abstract class WrappingTask extends SourceTask {
    private volatile SourceTask inner;
    private volatile boolean isStarted;

    WrappingTask(SourceTask inner) {
        this.inner = inner;
    }

    @Override
    public String version() {
        return inner.version();
    }

    @Override
    public void initialize(SourceTaskContext context) {
        super.initialize(context);
        inner.initialize(context);
    }

    @Override
    public void start(Map<String, String> config) {
        isStarted = true;
        inner.start(config);
    }

    /** Continues with another task from the stored offsets. Call it when all polled records are committed. */
    void replaceInner(SourceTask next, Map<String, String> config) {
        inner.stop();
        inner = next;
        next.initialize(context);
        next.start(config);
    }

    @Override
    public List<SourceRecord> poll() throws InterruptedException {
        return inner.poll();
    }

    @Override
    public void commit() throws InterruptedException {
        if (isStarted) {
            inner.commit();
        }
    }

    @Override
    public void commitRecord(SourceRecord record, RecordMetadata metadata) throws InterruptedException {
        inner.commitRecord(record, metadata);
    }

    @Override
    public void stop() {
        if (isStarted) {
            inner.stop();
        }
    }
}
