package ottla.connect;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.AuthorizationException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** What a loader needs to know from its cluster. Methods throw {@link KafkaException}. */
final class LoadedTopics implements AutoCloseable {
    /** Long enough for a change of leader. */
    private static final int TIMEOUT_MS = 30_000;
    private static final Duration LOOK = Duration.ofMillis(100);
    private static final int LOOKS_MAX = 20;
    /** Loading waits for a check of the ids. */
    private static final int CHECK_TIMEOUT_MS = 3_000;
    private static final String GRPC_SERVERS = "ottla.grpc.servers";

    private final Map<String, String> config;
    private final Admin admin;
    private final Map<String, Uuid> ids = new HashMap<>();

    LoadedTopics(Map<String, String> config) {
        this.config = config;
        admin = Admin.create(connection());
    }

    private Map<String, Object> connection() {
        Map<String, Object> settings = WorkerSettings.connection("consumer", config);
        settings.put("default.api.timeout.ms", TIMEOUT_MS);
        return settings;
    }

    /** Returns the fields of Topic in ottla/tools/loading/messages.py, by topic. */
    Map<String, Object> describe(Collection<TopicPartition> partitions) {
        Map<String, List<Integer>> numbers = partitions.stream().collect(Collectors.groupingBy(
            TopicPartition::topic, Collectors.mapping(TopicPartition::partition, Collectors.toList())));
        var descriptions = Topics.result(admin.describeTopics(numbers.keySet()).allTopicNames());
        ids.clear();
        descriptions.forEach((name, description) -> ids.put(name, description.topicId()));
        Map<String, Object> topics = new HashMap<>();
        configs(ConfigResource.Type.TOPIC, numbers.keySet()).forEach((topic, settings) -> topics.put(topic.name(), Map.of(
            "id", descriptions.get(topic.name()).topicId().toString(), "partitions", numbers.get(topic.name()),
            "cleanup_policy", settings.get("cleanup.policy").value(),
            "delete_retention_ms", Long.valueOf(settings.get("delete.retention.ms").value()))));
        return topics;
    }

    /** Returns whether a topic has been deleted and created again since {@link #describe}, which needs no rebalance. */
    boolean isAnyRecreated() {
        var options = new DescribeTopicsOptions().timeoutMs(CHECK_TIMEOUT_MS);
        for (var each : admin.describeTopics(ids.keySet(), options).topicNameValues().entrySet()) {
            try {
                if (!Topics.result(each.getValue()).topicId().equals(ids.get(each.getKey()))) {
                    return true;
                }
            } catch (KafkaException deletedOrUnavailable) {
                // The next check shows what has become of it.
            }
        }
        return false;
    }

    /** Returns the fields of Brokers in ottla/tools/loading/messages.py. The worker's own topic states the addresses. */
    Map<String, String> brokers() {
        String topic = WorkerSettings.get().getOrDefault("config.storage.topic", "connect-configs");
        ConfigEntry servers = configs(ConfigResource.Type.TOPIC, List.of(topic)).values().iterator().next().get(GRPC_SERVERS);
        return Map.of("cluster_id", Topics.result(admin.describeCluster().clusterId()),
            "grpc_servers", servers == null ? "" : servers.value());
    }

    /** Returns the addresses of the schema registry; none if the loader does not need or may not see them. */
    List<String> advertisedRegistries() {
        List<String> found = new ArrayList<>();
        if (!config.containsKey("topics")) {
            return found;
        }
        List<String> brokers = Topics.result(admin.describeCluster().nodes()).stream().map(node -> node.idString()).toList();
        try {
            for (Config settings : configs(ConfigResource.Type.BROKER, brokers).values()) {
                ConfigEntry entry = settings.get("schema.registry.advertised");
                if (entry != null && entry.value() != null) {
                    found.add(entry.value());
                }
            }
        } catch (KafkaException error) {
            if (!(error.getCause() instanceof AuthorizationException)) {
                throw error;
            }
        }
        return found;
    }

    /** Returns those of the named topics that do not exist. */
    List<String> missing() {
        Set<String> existing = Topics.result(admin.listTopics().names());
        return named().stream().filter(topic -> !existing.contains(topic)).toList();
    }

    /**
     * Returns the partitions, as TOPIC-PARTITION, that have unloaded records before these offsets, or else before
     * their ends. An offset does not show that, because a partition may end with markers and aborted records.
     */
    Map<String, Long> unloaded(Map<String, Long> ends) {
        Map<String, Object> settings = connection();
        settings.putAll(Map.of("isolation.level", "read_committed", "auto.offset.reset", "earliest",
            "allow.auto.create.topics", false, "max.partition.fetch.bytes", 1024, "fetch.max.wait.ms", 50));
        Map<TopicPartition, OffsetAndMetadata> committed =
            Topics.result(admin.listConsumerGroupOffsets("connect-" + config.get("name")).partitionsToOffsetAndMetadata());
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            List<TopicPartition> partitions = consumer.listTopics().values().stream().flatMap(List::stream)
                .filter(each -> named().contains(each.topic()) || each.topic().matches(config.getOrDefault("topics.regex", "")))
                .map(each -> new TopicPartition(each.topic(), each.partition()))
                .filter(each -> ends.isEmpty() || ends.containsKey(each.toString())).toList();
            Map<String, Long> unloaded = new TreeMap<>();
            Map<TopicPartition, Long> doubtful = new HashMap<>();
            consumer.endOffsets(partitions).forEach((partition, last) -> {
                long end = ends.getOrDefault(partition.toString(), last);
                if (committed.get(partition) == null) {
                    unloaded.put(partition.toString(), end);
                } else if (committed.get(partition).offset() < end) {
                    doubtful.put(partition, end);
                }
            });
            consumer.assign(List.copyOf(doubtful.keySet()));
            doubtful.keySet().forEach(each -> consumer.seek(each, committed.get(each).offset()));
            for (int looks = 0; looks < LOOKS_MAX && !doubtful.isEmpty(); looks++) {
                var records = consumer.poll(LOOK);
                for (TopicPartition each : records.partitions()) {
                    Long end = doubtful.remove(each);
                    if (end != null && records.records(each).get(0).offset() < end) {
                        unloaded.put(each.toString(), end);
                    }
                }
                consumer.pause(records.partitions());
                doubtful.entrySet().removeIf(each -> consumer.position(each.getKey()) >= each.getValue());
            }
            doubtful.forEach((partition, end) -> unloaded.put(partition.toString(), end));
            return unloaded;
        }
    }

    private List<String> named() {
        return config.containsKey("topics") ? List.of(config.get("topics").strip().split("\\s*,\\s*")) : List.of();
    }

    private Map<ConfigResource, Config> configs(ConfigResource.Type type, Collection<String> names) {
        return Topics.result(admin.describeConfigs(names.stream().map(name -> new ConfigResource(type, name)).toList()).all());
    }

    @Override
    public void close() {
        admin.close(Duration.ZERO);
    }
}
