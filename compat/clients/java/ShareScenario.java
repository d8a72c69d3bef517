// Share groups with Kafka's own Java client, step by step.
//
//     java -cp 'jars/*:classes' ShareScenario 127.0.0.1:9092
//
// One line for each step: "ok NAME", or "not ok NAME: why".

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.GroupNotEmptyException;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Each step has a topic with one partition, and a share group of the same name. */
public final class ShareScenario {
  private static final int RECORDS = 20;
  private static final int LOCK_MS = 3_000;
  private static final Duration POLL = Duration.ofMillis(200);
  private static final long PATIENCE_S = 40;

  private interface Step {
    void run() throws Exception;
  }

  private final String bootstrap;
  private final Admin admin;
  private String name;
  private int failed = 0;

  private ShareScenario(String bootstrap) {
    this.bootstrap = bootstrap;
    this.admin = Admin.create(Map.of("bootstrap.servers", bootstrap));
  }

  public static void main(String[] arguments) {
    System.exit(new ShareScenario(arguments[0]).run());
  }

  private int run() {
    step("accept, release and reject", this::acknowledge);
    step("two members share one partition with strict fetches", this::twoMembers);
    step("a lock expires", this::lockExpires);
    step("a lock is renewed", this::renew);
    step("aborted records are skipped", this::readCommitted);
    step("describe, list and delete a group", this::administer);
    step("reset and delete offsets", this::reset);
    return failed == 0 ? 0 : 1;
  }

  private void step(String title, Step step) {
    try {
      name = "java-share-" + UUID.randomUUID();
      get(admin.createTopics(List.of(new NewTopic(name, 1, (short) -1))).all());
      configure("share.auto.offset.reset", "earliest");
      step.run();
      System.out.println("ok " + title);
    } catch (Exception | AssertionError error) {
      failed++;
      System.out.println("not ok " + title + ": " + String.valueOf(error).replace('\n', ' '));
      error.printStackTrace();
    }
  }

  private void acknowledge() throws Exception {
    produce();
    try (var consumer = consumer(RECORDS)) {
      for (var record : poll(consumer, RECORDS)) {
        consumer.acknowledge(
            record,
            record.offset() == 3
                ? AcknowledgeType.RELEASE
                : record.offset() == 5 ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
      }
      commit(consumer);
      awaitLag(1);
      var again = poll(consumer, 1).get(0);
      check(again.offset() == 3, "offset " + again.offset() + " came again");
      check(again.deliveryCount().equals(Optional.of((short) 2)), "it is not the second delivery");
      consumer.acknowledge(again);
      commit(consumer);
    }
    awaitLag(0);
  }

  private void twoMembers() throws Exception {
    produce();
    try (var first = consumer(4);
        var second = consumer(4)) {
      Set<Long> offsets = new HashSet<>();
      for (var consumer : List.of(first, second)) {
        poll(consumer, 4).forEach(record -> offsets.add(record.offset()));
      }
      check(offsets.size() == 8, "the members hold the offsets " + offsets);
    }
  }

  private void lockExpires() throws Exception {
    configure("share.record.lock.duration.ms", String.valueOf(LOCK_MS));
    produce();
    try (var slow = consumer(RECORDS);
        var other = consumer(RECORDS)) {
      var held = poll(slow, RECORDS);
      // If the slow one has already sent its next fetch, the two share the records.
      await(() -> !other.poll(POLL).isEmpty(), "no record was delivered again");
      held.forEach(slow::acknowledge);
      var error = slow.commitSync().values().iterator().next().orElse(null);
      check(error instanceof InvalidRecordStateException, "the late acknowledgement got " + error);
    }
  }

  private void renew() throws Exception {
    configure("share.record.lock.duration.ms", String.valueOf(LOCK_MS));
    produce();
    try (var consumer = consumer(RECORDS)) {
      var held = poll(consumer, RECORDS);
      for (int round = 0; round < 5; round++) {
        held.forEach(record -> consumer.acknowledge(record, AcknowledgeType.RENEW));
        commit(consumer);
        Thread.sleep(LOCK_MS / 3);
        held = poll(consumer, RECORDS);
      }
      check(held.get(0).deliveryCount().equals(Optional.of((short) 1)), "the lock expired");
      held.forEach(consumer::acknowledge);
      commit(consumer);
    }
    awaitLag(0);
  }

  private void readCommitted() throws Exception {
    configure("share.isolation.level", "read_committed");
    try (var producer = producer(Map.of("transactional.id", name))) {
      producer.initTransactions();
      producer.beginTransaction();
      producer.send(new ProducerRecord<>(name, "aborted")).get();
      producer.abortTransaction();
      producer.beginTransaction();
      producer.send(new ProducerRecord<>(name, "committed"));
      producer.commitTransaction();
    }
    try (var consumer = consumer(RECORDS)) {
      String value = poll(consumer, 1).get(0).value();
      check(value.equals("committed"), "the first record is " + value);
    }
  }

  private void administer() throws Exception {
    produce();
    try (var consumer = consumer(RECORDS)) {
      poll(consumer, RECORDS);
      var members = get(admin.describeShareGroups(List.of(name)).all()).get(name).members();
      var assigned = members.iterator().next().assignment().topicPartitions();
      check(assigned.equals(Set.of(partition())), "the member has " + assigned);
      check(isListed(), "the group is not listed");
      checkNotEmpty(admin.deleteShareGroups(List.of(name)).all());
    }
    awaitEmpty();
    get(admin.deleteShareGroups(List.of(name)).all());
    check(!isListed(), "the group is still listed");
  }

  private void reset() throws Exception {
    produce();
    try (var consumer = consumer(RECORDS)) {
      poll(consumer, RECORDS).forEach(consumer::acknowledge);
      commit(consumer);
      checkNotEmpty(admin.alterShareGroupOffsets(name, Map.of(partition(), 0L)).all());
    }
    awaitEmpty();
    get(admin.alterShareGroupOffsets(name, Map.of(partition(), 15L)).all());
    awaitLag(RECORDS - 15);
    expectFrom(15);
    get(admin.deleteShareGroupOffsets(name, Set.of(name)).all());
    expectFrom(0);
  }

  private void expectFrom(int offset) throws Exception {
    try (var consumer = consumer(RECORDS)) {
      var found = poll(consumer, RECORDS - offset);
      check(found.get(0).offset() == offset, "the first offset is " + found.get(0).offset());
      found.forEach(consumer::acknowledge);
      commit(consumer);
    }
    awaitEmpty();
  }

  private TopicPartition partition() {
    return new TopicPartition(name, 0);
  }

  private void configure(String key, String value) throws Exception {
    var group = new ConfigResource(ConfigResource.Type.GROUP, name);
    var change = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
    get(admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all());
  }

  private KafkaProducer<String, String> producer(Map<String, Object> more) {
    Map<String, Object> settings = new HashMap<>(more);
    settings.put("bootstrap.servers", bootstrap);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  /** Produces all records as one batch. */
  private void produce() {
    try (var producer = producer(Map.of("linger.ms", 10_000))) {
      for (int number = 0; number < RECORDS; number++) {
        producer.send(new ProducerRecord<>(name, "value-" + number));
      }
    }
  }

  private KafkaShareConsumer<String, String> consumer(int recordsMax) {
    Map<String, Object> settings =
        Map.of(
            "bootstrap.servers", bootstrap,
            "group.id", name,
            "max.poll.records", recordsMax,
            "share.acquire.mode", "record_limit",
            "share.acknowledgement.mode", "explicit");
    var consumer =
        new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(name));
    return consumer;
  }

  /** Returns the first poll that has records, which must be as many as expected. */
  private static List<ConsumerRecord<String, String>> poll(
      KafkaShareConsumer<String, String> consumer, int expected) throws Exception {
    List<ConsumerRecord<String, String>> found = new ArrayList<>();
    await(
        () -> {
          consumer.poll(POLL).forEach(found::add);
          return !found.isEmpty();
        },
        "no record came");
    check(found.size() == expected, found.size() + " records came, not " + expected);
    return found;
  }

  private static void commit(KafkaShareConsumer<String, String> consumer) {
    consumer.commitSync().values().forEach(error -> check(error.isEmpty(), error.toString()));
  }

  private boolean isListed() throws Exception {
    return get(admin.listGroups(ListGroupsOptions.forShareGroups()).all()).stream()
        .anyMatch(group -> group.groupId().equals(name));
  }

  private void awaitEmpty() throws Exception {
    await(
        () -> get(admin.describeShareGroups(List.of(name)).all()).get(name).members().isEmpty(),
        "the group still has members");
  }

  private void awaitLag(long lag) throws Exception {
    var all = Map.of(name, new ListShareGroupOffsetsSpec());
    await(
        () -> {
          SharePartitionOffsetInfo found =
              get(admin.listShareGroupOffsets(all).all()).get(name).get(partition());
          return found != null && found.lag().equals(Optional.of(lag));
        },
        "the lag is not " + lag);
  }

  private static void checkNotEmpty(KafkaFuture<Void> change) throws Exception {
    try {
      get(change);
    } catch (ExecutionException error) {
      check(error.getCause() instanceof GroupNotEmptyException, error.toString());
      return;
    }
    throw new AssertionError("a group with a member was changed");
  }

  private static void await(Callable<Boolean> done, String otherwise) throws Exception {
    long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE_S);
    while (!done.call()) {
      check(System.nanoTime() < deadline, otherwise);
      Thread.sleep(50);
    }
  }

  private static void check(boolean holds, String otherwise) {
    if (!holds) {
      throw new AssertionError(otherwise);
    }
  }

  private static <T> T get(KafkaFuture<T> future) throws Exception {
    return future.get(PATIENCE_S, TimeUnit.SECONDS);
  }
}
