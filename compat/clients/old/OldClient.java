// An old Java client writes a record, reads it in a group and commits, twice for each way to connect.
//
//     java -cp 'jars/*' OldClient.java given.properties

import java.io.FileReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.AppInfoParser;

/** Prints one line for each step: "ok NAME", or "not ok NAME: why". */
public final class OldClient {
  private static final String MODULES = "org.apache.kafka.common.security.";
  private static final Properties GIVEN = new Properties();

  public static void main(String[] arguments) throws Exception {
    try (FileReader file = new FileReader(arguments[0])) {
      GIVEN.load(file);
    }
    int status = 0;
    for (String way : GIVEN.getProperty("ways").split(",")) {
      String step = "Java " + AppInfoParser.getVersion() + ", " + way;
      try {
        String name = "java-" + UUID.randomUUID();
        for (String value : List.of("first", "second")) {
          roundTrip(settings(way.split(" ")), name, value);
        }
        System.out.println("ok " + step);
      } catch (Exception error) {
        status = 1;
        System.out.println("not ok " + step + ": " + error.toString().replace('\n', ' '));
        error.printStackTrace();
      }
    }
    System.exit(status);
  }

  private static Map<String, Object> settings(String[] way) {
    Map<String, Object> settings = new HashMap<>();
    settings.put("bootstrap.servers", GIVEN.getProperty(way[0]));
    settings.put("security.protocol", way[0]);
    if (way.length == 1) {
      return settings;
    }
    settings.put("ssl.truststore.type", "PEM");
    settings.put("ssl.truststore.location", GIVEN.getProperty("ca"));
    settings.put("sasl.mechanism", way[1]);
    String module = way[1].equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
    String options = String.format(
        "username=\"%s\" password=\"%s\"", GIVEN.getProperty("user"), GIVEN.getProperty("password"));
    if (way[1].equals("OAUTHBEARER")) {
      module = "oauthbearer.OAuthBearerLoginModule";
      options = "clientId=\"any\" clientSecret=\"any\"";
      settings.put("sasl.oauthbearer.token.endpoint.url", GIVEN.getProperty("provider"));
      settings.put(
          "sasl.login.callback.handler.class",
          MODULES + "oauthbearer.secured.OAuthBearerLoginCallbackHandler");
    }
    settings.put("sasl.jaas.config", MODULES + module + " required " + options + ";");
    return settings;
  }

  private static void roundTrip(Map<String, Object> settings, String name, String value)
      throws Exception {
    StringSerializer out = new StringSerializer();
    try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, out, out)) {
      producer.send(new ProducerRecord<>(name, 0, null, value)).get(40, TimeUnit.SECONDS);
    }
    settings.put("group.id", name);
    settings.put("auto.offset.reset", "earliest");
    StringDeserializer in = new StringDeserializer();
    try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(settings, in, in)) {
      consumer.subscribe(List.of(name));
      ConsumerRecords<String, String> records = consumer.poll(Duration.ofSeconds(40));
      if (records.count() != 1 || !records.iterator().next().value().equals(value)) {
        throw new IllegalStateException("the group did not read just the " + value + " record");
      }
      consumer.commitSync();
    }
  }
}
