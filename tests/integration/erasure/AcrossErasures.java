import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** The steps of test_erasure_gaps.py with Java's clients. Arguments: bootstrap servers, topic. */
public class AcrossErasures {
    static String topic;

    static void send(KafkaProducer<String, String> producer, String key, String value) throws Exception {
        producer.send(new ProducerRecord<>(topic, key, value)).get();
    }

    static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    public static void main(String[] arguments) throws Exception {
        String servers = arguments[0];
        topic = arguments[1];
        try (var plain = producer(Map.of("bootstrap.servers", servers));
             var atomic = producer(Map.of("bootstrap.servers", servers, "transactional.id", topic))) {
            send(plain, "gone", "first");
            send(plain, "kept", "before");
            atomic.initTransactions();
            atomic.beginTransaction();
            send(atomic, "gone", "aborted");
            send(atomic, "kept", "aborted");
            atomic.abortTransaction();
            atomic.beginTransaction();
            send(atomic, "kept", "open");
            send(atomic, "gone", "open");
            send(plain, "gone", "last");
            System.out.println("written");
            System.in.read();
            send(atomic, "kept", "continued");
            atomic.commitTransaction();
            send(plain, "kept", "after");
        }
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "group.id", topic,
            "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            for (String last = ""; !last.equals("after"); ) {
                for (var record : consumer.poll(Duration.ofMillis(200))) {
                    System.out.println(record.key() + " " + (last = record.value()));
                }
            }
        }
    }
}
