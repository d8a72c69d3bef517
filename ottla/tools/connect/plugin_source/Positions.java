package ottla.connect;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsSpec;
import org.apache.kafka.clients.admin.ListGroupsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.connect.mirror.GroupFilter;
import org.apache.kafka.connect.mirror.MirrorCheckpointConfig;
import org.apache.kafka.connect.mirror.MirrorSourceConfig;
import org.apache.kafka.connect.mirror.ReplicationPolicy;
import org.apache.kafka.connect.mirror.TopicFilter;

/** Reads how far MirrorMaker has come. {@code positions.py} describes the fields, and judges them. */
final class Positions {
    private static final int TIMEOUT_MS = Copies.COMPARE_TIMEOUT_MS;

    private Positions() {}

    static List<Map<String, Object>> ofPartitions(Map<String, String> config, Map<String, Long> copied)
            throws ExecutionException, InterruptedException {
        AbstractConfig settings = new MirrorSourceConfig(config);
        Map<TopicPartition, Long> ends;
        try (Admin source = admin(settings, "source")) {
            ends = ends(source, selectedTopics(settings, source));
        }
        try (var consumer = consumer(settings, "source", TIMEOUT_MS)) {
            Map<TopicPartition, Long> stable = consumer.endOffsets(ends.keySet());
            Map<TopicPartition, Long> next = new HashMap<>(consumer.beginningOffsets(ends.keySet()));
            next.replaceAll((partition, start) -> Math.max(start, copied.getOrDefault(partition.toString(), -1L) + 1));
            skipToRecords(consumer, next, stable);
            return ends.keySet().stream().map(each -> Map.<String, Object>of("topic", each.topic(),
                "partition", each.partition(), "next", next.get(each), "stable", stable.get(each), "end", ends.get(each)))
                .toList();
        }
    }

    /** Returns the topics that a connector would write to, and that already have records. */
    static List<String> occupiedTargets(Map<String, String> config) throws ExecutionException, InterruptedException {
        AbstractConfig settings = new MirrorSourceConfig(config);
        ReplicationPolicy policy = settings.getConfiguredInstance("replication.policy.class", ReplicationPolicy.class);
        Set<String> names = new HashSet<>();
        Map<TopicPartition, Long> ends;
        try (Admin source = admin(settings, "source"); Admin target = admin(settings, "target")) {
            for (String name : selectedTopics(settings, source)) {
                names.add(policy.formatRemoteTopic(settings.getString("source.cluster.alias"), name));
            }
            names.retainAll(target.listTopics().names().get());
            ends = ends(target, names);
        }
        try (var consumer = consumer(settings, "target", TIMEOUT_MS)) {
            Map<TopicPartition, Long> starts = consumer.beginningOffsets(ends.keySet());
            return ends.keySet().stream().filter(each -> starts.get(each) < ends.get(each))
                .map(TopicPartition::topic).distinct().sorted().toList();
        }
    }

    /** Returns the names of the source's topics that a connector copies. */
    static Set<String> selectedTopics(AbstractConfig settings, Admin source)
            throws ExecutionException, InterruptedException {
        TopicFilter filter = settings.getConfiguredInstance("topic.filter.class", TopicFilter.class);
        ReplicationPolicy policy = settings.getConfiguredInstance("replication.policy.class", ReplicationPolicy.class);
        Set<String> names = new HashSet<>(source.listTopics().names().get());
        names.removeIf(name -> !filter.shouldReplicateTopic(name) || policy.isInternalTopic(name));
        return names;
    }

    /** Returns the high watermarks of all partitions of these topics. */
    static Map<TopicPartition, Long> ends(Admin admin, Set<String> names)
            throws ExecutionException, InterruptedException {
        Map<TopicPartition, OffsetSpec> wanted = new HashMap<>();
        admin.describeTopics(names).allTopicNames().get().forEach((name, topic) -> topic.partitions()
            .forEach(each -> wanted.put(new TopicPartition(name, each.partition()), OffsetSpec.latest())));
        Map<TopicPartition, Long> ends = new HashMap<>();
        admin.listOffsets(wanted).all().get().forEach((partition, end) -> ends.put(partition, end.offset()));
        return ends;
    }

    /** Returns a consumer of committed records that belongs to no group. */
    static KafkaConsumer<byte[], byte[]> consumer(AbstractConfig settings, String side, int timeoutMs) {
        Map<String, Object> properties = Copies.clientSettings(settings, side, "consumer", timeoutMs);
        properties.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest",
            "enable.auto.commit", false, "allow.auto.create.topics", false, "fetch.max.wait.ms", 10));
        return new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /** Advances each offset over markers and aborted records, which MirrorMaker never reports as copied. */
    private static void skipToRecords(
            KafkaConsumer<byte[], byte[]> consumer, Map<TopicPartition, Long> next, Map<TopicPartition, Long> stable) {
        Set<TopicPartition> open = new HashSet<>(next.keySet());
        open.removeIf(partition -> next.get(partition) >= stable.get(partition));
        consumer.assign(open);
        open.forEach(partition -> consumer.seek(partition, next.get(partition)));
        long deadlineNs = System.nanoTime() + Duration.ofMillis(TIMEOUT_MS).toNanos();
        while (!open.isEmpty() && System.nanoTime() < deadlineNs) {
            var records = consumer.poll(Duration.ofMillis(100));
            for (TopicPartition partition : List.copyOf(open)) {
                var found = records.records(partition);
                long reached = found.isEmpty() ? consumer.position(partition) : found.get(0).offset();
                next.put(partition, Math.min(reached, stable.get(partition)));
                if (!found.isEmpty() || next.get(partition) >= stable.get(partition)) {
                    open.remove(partition);
                    consumer.pause(List.of(partition));
                }
            }
        }
    }

    static List<Map<String, Object>> ofGroups(Map<String, String> config)
            throws ExecutionException, InterruptedException {
        AbstractConfig settings = new MirrorCheckpointConfig(config);
        GroupFilter groups = settings.getConfiguredInstance("group.filter.class", GroupFilter.class);
        TopicFilter topics = settings.getConfiguredInstance("topic.filter.class", TopicFilter.class);
        ReplicationPolicy policy = settings.getConfiguredInstance("replication.policy.class", ReplicationPolicy.class);
        List<Map<String, Object>> commits = new ArrayList<>();
        try (Admin source = admin(settings, "source"); Admin target = admin(settings, "target")) {
            List<GroupListing> listed = consumerGroups(source).stream()
                .filter(group -> groups.shouldReplicateGroup(group.groupId())).toList();
            var originals = offsets(source, listed);
            var translations = offsets(target, listed);
            for (GroupListing group : listed) {
                boolean hasMembers = group.groupState().map(state -> state != GroupState.EMPTY).orElse(false);
                originals.get(group.groupId()).forEach((partition, original) -> {
                    if (original == null || !topics.shouldReplicateTopic(partition.topic())) {
                        return;
                    }
                    String copy = policy.formatRemoteTopic(settings.getString("source.cluster.alias"), partition.topic());
                    var here = translations.get(group.groupId()).get(new TopicPartition(copy, partition.partition()));
                    Map<String, Object> commit = new HashMap<>(Map.of("group", group.groupId(), "has_members", hasMembers,
                        "topic", copy, "partition", partition.partition(), "offset", original.offset()));
                    commit.put("translated", here == null ? null : here.offset());
                    commits.add(commit);
                });
            }
        }
        return commits;
    }

    static List<GroupListing> consumerGroups(Admin admin) throws ExecutionException, InterruptedException {
        return admin.listGroups(new ListGroupsOptions()).all().get().stream()
            .filter(group -> Set.of("", "consumer").contains(group.protocol())).toList();
    }

    static Map<String, Map<TopicPartition, OffsetAndMetadata>> offsets(Admin admin, List<GroupListing> groups)
            throws ExecutionException, InterruptedException {
        return groups.isEmpty() ? Map.of() : admin.listConsumerGroupOffsets(groups.stream()
            .collect(Collectors.toMap(GroupListing::groupId, group -> new ListConsumerGroupOffsetsSpec()))).all().get();
    }

    private static Admin admin(AbstractConfig settings, String side) {
        return Admin.create(Copies.clientSettings(settings, side, "admin", TIMEOUT_MS));
    }
}
