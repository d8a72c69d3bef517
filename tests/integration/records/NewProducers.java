import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java counterpart of new_producers.py, which describes the arguments and the output. */
public class NewProducers {
    static final CountDownLatch INPUT_ENDED = new CountDownLatch(1);

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            new Thread(() -> produce(arguments[0], words)).start();
        }
        INPUT_ENDED.countDown();
    }

    static void produce(String servers, String[] words) {
        String name = words[0], earlierTopic = words[1], topic = words[2];
        // A batch size of 0 gives each record its own batch.
        Map<String, Object> settings = Map.of("bootstrap.servers", servers, "batch.size", 0);
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            producer.partitionsFor(topic);
            producer.send(new ProducerRecord<>(earlierTopic, name + ":earlier")).get();
            if (earlierTopic.equals(topic)) {
                INPUT_ENDED.await();
            }
            for (int number = 0; number < 5; number++) {
                String value = name + ":" + number;
                producer.send(
                        new ProducerRecord<>(topic, value),
                        (stored, error) ->
                                System.out.println(error == null ? value : value + " " + error));
                Thread.sleep(80);
            }
        } catch (Exception error) {
            System.out.println(name + " " + error);
        }
    }
}
