// Counts words with Kafka Streams, exactly once: one record for each word of each line, with how
// often the word was there until then.
//
//     java -cp 'jars/*:classes' WordCount BOOTSTRAP APPLICATION LINES COUNTS STATE_DIRECTORY [KEY=VALUE...]

import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Produced;

/** See above. */
public final class WordCount {
  private WordCount() {}

  public static void main(String[] arguments) {
    Properties settings = new Properties();
    settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, arguments[0]);
    settings.put(StreamsConfig.APPLICATION_ID_CONFIG, arguments[1]);
    settings.put(StreamsConfig.STATE_DIR_CONFIG, arguments[4]);
    settings.put(StreamsConfig.PROCESSING_GUARANTEE_CONFIG, StreamsConfig.EXACTLY_ONCE_V2);
    // Without a cache each word leads to a record, so that one too many would be seen.
    settings.put(StreamsConfig.STATESTORE_CACHE_MAX_BYTES_CONFIG, 0);
    // The partitions of a member that was killed go to others soon.
    settings.put(StreamsConfig.consumerPrefix("session.timeout.ms"), 6_000);
    settings.put(StreamsConfig.consumerPrefix("heartbeat.interval.ms"), 500);
    for (String setting : Arrays.copyOfRange(arguments, 5, arguments.length)) {
      String[] parts = setting.split("=", 2);
      settings.put(parts[0], parts[1]);
    }

    var text = Serdes.String();
    StreamsBuilder builder = new StreamsBuilder();
    builder.stream(arguments[2], Consumed.with(text, text))
        .flatMapValues(line -> Arrays.stream(line.split(" ")).filter(word -> !word.isEmpty()).toList())
        .groupBy((key, word) -> word, Grouped.with(text, text))
        .count()
        .toStream()
        .mapValues(String::valueOf)
        .to(arguments[3], Produced.with(text, text));

    KafkaStreams streams = new KafkaStreams(builder.build(), settings);
    streams.setStateListener(
        (now, before) -> {
          System.err.println(System.currentTimeMillis() + " " + now);
          if (now == KafkaStreams.State.ERROR) {
            Runtime.getRuntime().halt(1);
          }
        });
    Runtime.getRuntime()
        .addShutdownHook(new Thread(() -> streams.close(Duration.ofSeconds(20))));
    streams.start();
  }
}
