// The Java client's writer among the probes of probes.py, with the same output.
//
//   java Probe.java TOPIC RECORDS_PER_SECOND VALUE_BYTES SETTING=VALUE...

import java.util.Locale;
import java.util.Properties;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Probe {
  public static void main(String[] arguments) throws Exception {
    Properties settings = new Properties();
    for (int each = 3; each < arguments.length; each++) {
      String[] setting = arguments[each].split("=", 2);
      settings.put(setting[0], setting[1]);
    }
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    long intervalNs = 1_000_000_000L / Long.parseLong(arguments[1]);
    String padding = "x".repeat(Integer.parseInt(arguments[2]));
    new Thread(() -> write(producer, arguments[0], intervalNs, padding)).start();
    System.in.read(); // returns when the benchmark has ended
    Runtime.getRuntime().halt(1);
  }

  static void write(KafkaProducer<String, String> producer, String topic, long intervalNs, String padding) {
    for (long dueNs = System.nanoTime(); ; dueNs += intervalNs) {
      while (System.nanoTime() < dueNs) LockSupport.parkNanos(dueNs - System.nanoTime());
      String due = seconds(dueNs);
      System.out.println(due);
      producer.send(
          new ProducerRecord<>(topic, due, "<" + due + ">" + padding),
          (written, error) -> {
            if (error == null) System.out.println(due + " " + seconds(System.nanoTime()));
          });
    }
  }

  static String seconds(long nanoseconds) {
    return String.format(Locale.ROOT, "%.6f", nanoseconds / 1e9);
  }
}
