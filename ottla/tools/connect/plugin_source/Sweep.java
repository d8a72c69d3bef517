package ottla.connect;

import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Timer;
import org.apache.kafka.common.utils.Utils;
import ottla.connect.KeyFiles.Key;
import ottla.connect.KeyFiles.Mark;

/**
 * Deletes the keys of a table's topic that have had no record since {@link #mark}.
 *
 * <p>It works on the topic's bytes, so it also finds the keys of an earlier primary key or converter.
 * A step runs on the task's thread between two of its transactions, and reads the topic to its end
 * before it deletes. So a tombstone never follows a newer row.
 */
final class Sweep implements AutoCloseable {
    /** Changes wait while a step runs. */
    private static final long STEP_MS = 1_000;
    /** Longer than a transaction that was left open blocks a reader. */
    private static final long STALLED_MS = 120_000;

    private final Map<String, String> config;
    private final String table;
    private final Timer stalled = Time.SYSTEM.timer(STALLED_MS);
    private Topics topics;
    private KafkaProducer<byte[], byte[]> producer;
    private KafkaConsumer<byte[], byte[]> consumer;
    private Map<TopicPartition, Long> marks;
    private KeyFiles keys;

    Sweep(Map<String, String> config, String table) {
        this.config = config;
        this.table = table;
    }

    /** Fences the sweep of an earlier task, and notes where the topic ends. Returns that by partition. */
    Map<Integer, Long> mark() {
        Map<String, Object> settings = WorkerSettings.connection("producer", config);
        settings.put("transactional.id", WorkerSettings.get().get("group.id") + "-" + config.get("name") + "-snapshot");
        settings.put("transaction.timeout.ms", Topics.TIMEOUT_MS);
        settings.put("max.block.ms", Topics.TIMEOUT_MS);
        producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
        producer.initTransactions();
        topics = new Topics(config);
        marks = topics.endOffsets(List.of(table));
        return marks.entrySet().stream().collect(Collectors.toMap(each -> each.getKey().partition(), Map.Entry::getValue));
    }

    boolean isDone() {
        return keys != null && !keys.hasMore();
    }

    /** Returns how many keys this step has deleted. */
    long step() throws IOException {
        Map<TopicPartition, Long> ends = topics.endOffsets(List.of(table));
        if (keys == null) {
            Map<String, Object> settings = WorkerSettings.connection("consumer", config);
            settings.put("isolation.level", "read_committed");
            settings.put("auto.offset.reset", "earliest");
            consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            keys = new KeyFiles(ends.values().stream().mapToLong(Long::longValue).sum());
            stalled.updateAndReset(STALLED_MS);
        }
        return readTo(ends) ? delete(keys.takeStale()) : 0;
    }

    private boolean readTo(Map<TopicPartition, Long> ends) throws IOException {
        consumer.assign(ends.keySet());
        Timer step = Time.SYSTEM.timer(STEP_MS);
        while (ends.keySet().stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
            step.update();
            if (step.isExpired()) {
                stalled.update();
                if (stalled.isExpired()) {
                    throw new KafkaException("cannot read topic " + topics.of(table) + " to its end");
                }
                return false;
            }
            var records = consumer.poll(Duration.ofMillis(100));
            for (ConsumerRecord<byte[], byte[]> record : records) {
                if (record.key() != null) {
                    keys.add(record.key(), record.partition(), markOf(record));
                }
            }
            if (!records.nextOffsets().isEmpty()) {
                stalled.updateAndReset(STALLED_MS);
            }
        }
        return true;
    }

    private Mark markOf(ConsumerRecord<byte[], byte[]> record) {
        if (record.offset() >= marks.getOrDefault(new TopicPartition(record.topic(), record.partition()), 0L)) {
            return Mark.NEW;
        }
        return record.value() == null ? Mark.OLD_TOMBSTONE : Mark.OLD_ROW;
    }

    private int delete(Set<Key> stale) {
        String topic = topics.of(table);
        producer.beginTransaction();
        stale.forEach(key -> producer.send(new ProducerRecord<>(topic, key.partition(), key.bytes().array(), null)));
        producer.commitTransaction();
        return stale.size();
    }

    @Override
    public void close() {
        if (producer != null) {
            producer.close(Duration.ZERO);
        }
        Utils.closeQuietly(consumer, "the consumer of a snapshot");
        Utils.closeQuietly(topics, "the admin client of a snapshot");
        Utils.closeQuietly(keys, "the keys of a snapshot");
    }
}
