// Moves money between accounts with Kafka's own Java client, each time in a transaction.
//
//     java -cp 'jars/*:classes' Bank BOOTSTRAP TOPIC ACCOUNTS PARTITIONS TRANSACTIONAL_ID
//
// It prints what compat/exactly_once/transfers.py describes.

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.ApplicationRecoverableException;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

/** See above. */
public final class Bank {
  private static final int CHANGES_ITS_MIND_EVERY = 7;

  private static volatile boolean open = true;

  private final KafkaProducer<String, String> producer;
  private final String topic;
  private final int accounts;
  private final int partitions;

  private Bank(String[] arguments) {
    Map<String, Object> settings = new HashMap<>();
    settings.put("bootstrap.servers", arguments[0]);
    settings.put("transactional.id", arguments[4]);
    settings.put("transaction.timeout.ms", 20_000);
    settings.put("key.serializer", StringSerializer.class);
    settings.put("value.serializer", StringSerializer.class);
    producer = new KafkaProducer<>(settings);
    topic = arguments[1];
    accounts = Integer.parseInt(arguments[2]);
    partitions = Integer.parseInt(arguments[3]);
  }

  public static void main(String[] arguments) throws InterruptedException {
    Thread teller = Thread.currentThread();
    Runtime.getRuntime()
        .addShutdownHook(
            new Thread(
                () -> {
                  open = false;
                  try {
                    teller.join();
                  } catch (InterruptedException error) {
                    Thread.currentThread().interrupt();
                  }
                }));
    try {
      new Bank(arguments).run(arguments[4] + "/" + ProcessHandle.current().pid());
    } catch (KafkaException error) {
      // For example another producer with this id. What was open is aborted by the next one.
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }

  private void run(String name) {
    patiently(producer::initTransactions);
    for (int number = 1; open; number++) {
      String transfer = name + "/" + number;
      say(move(transfer, number % CHANGES_ITS_MIND_EVERY != 0) ? "committed" : "aborted", transfer);
    }
    producer.close();
  }

  private boolean move(String transfer, boolean commits) {
    ThreadLocalRandom chance = ThreadLocalRandom.current();
    int giver = chance.nextInt(accounts);
    int taker = (giver + chance.nextInt(1, partitions)) % accounts;
    int amount = chance.nextInt(1, 100);
    say("sends", transfer + " " + giver + " " + taker + " " + amount);
    producer.beginTransaction();
    try {
      send(giver, transfer + " " + -amount);
      send(taker, transfer + " " + amount);
      if (commits) {
        say("commits", transfer);
        patiently(producer::commitTransaction);
        return true;
      }
    } catch (InvalidConfigurationException | ApplicationRecoverableException error) {
      throw error; // fenced and the like: only a new producer can go on
    } catch (KafkaException error) {
      error.printStackTrace();
    }
    patiently(producer::abortTransaction);
    return false;
  }

  private void send(int account, String value) {
    producer.send(
        new ProducerRecord<>(topic, account % partitions, String.valueOf(account), value));
  }

  /** Prints a line in one piece: the next moment may be the last. */
  private static void say(String what, String of) {
    System.out.print(what + " " + of + "\n");
    System.out.flush();
  }

  /** Does it again while no answer comes, which the client allows. */
  private static void patiently(Runnable deed) {
    while (true) {
      try {
        deed.run();
        return;
      } catch (TimeoutException error) {
        error.printStackTrace();
      }
    }
  }
}
