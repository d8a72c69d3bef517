package ottla.connect;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ConfigEntry.ConfigSource;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.mirror.ConfigPropertyFilter;
import org.apache.kafka.connect.mirror.MirrorSourceConfig;
import org.apache.kafka.connect.mirror.ReplicationPolicy;
import org.apache.kafka.connect.mirror.TopicFilter;

/** The topics of another cluster and their copies: creates the copies, and compares the settings. */
final class Copies implements AutoCloseable {
    static final int PREPARE_TIMEOUT_MS = 30_000;
    /** Somebody is waiting for a command or a page. */
    static final int COMPARE_TIMEOUT_MS = 4_000;

    /** These decide which records a topic keeps, so a copy is never created without them. */
    private static final Set<String> ESSENTIAL = Set.of(
        "cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms",
        "min.compaction.lag.ms", "max.compaction.lag.ms", "max.message.bytes");

    private record Topic(int partitions, Config config) {}

    private final MirrorSourceConfig settings;
    private final ReplicationPolicy policy;
    private final ConfigPropertyFilter filter;
    private final Admin source;
    private final Admin target;

    Copies(Map<String, String> config, int timeoutMs) {
        settings = new MirrorSourceConfig(config);
        policy = settings.getConfiguredInstance("replication.policy.class", ReplicationPolicy.class);
        filter = settings.getConfiguredInstance("config.property.filter.class", ConfigPropertyFilter.class);
        source = Admin.create(clientSettings(settings, "source", "admin", timeoutMs));
        try {
            target = Admin.create(clientSettings(settings, "target", "admin", timeoutMs));
        } catch (RuntimeException error) {
            source.close(Duration.ZERO);
            throw error;
        }
    }

    /** Returns what MirrorMaker gives its own client of that kind for the source or the target. */
    static Map<String, Object> clientSettings(AbstractConfig settings, String side, String kind, int timeoutMs) {
        Map<String, Object> properties = new HashMap<>();
        for (String prefix : List.of(side + ".cluster.", kind + ".", side + "." + kind + ".")) {
            properties.putAll(settings.originalsWithPrefix(prefix));
        }
        properties.put("request.timeout.ms", timeoutMs);
        properties.put("default.api.timeout.ms", timeoutMs);
        return properties;
    }

    /** Creates the copies that are missing, and gives copies what their sources inherit from brokers. */
    void prepare(Set<String> names) {
        Map<String, Topic> originals = describe(source, names);
        Map<String, Topic> copies = describe(target, names.stream().map(this::copyOf).toList());
        originals.forEach((name, original) -> {
            Topic copy = copies.get(copyOf(name));
            if (copy == null) {
                create(copyOf(name), original);
            }
            inherit(copyOf(name), original, copy);
        });
    }

    private void create(String name, Topic original) {
        Map<String, String> wanted = new TreeMap<>();
        for (ConfigEntry entry : original.config().entries()) {
            if (isCopied(entry) && (isOwn(entry) || ESSENTIAL.contains(entry.name()) && !entry.isDefault())) {
                wanted.put(entry.name(), entry.value());
            }
        }
        Throwable refusal = tryCreate(name, original, wanted, false);
        if (refusal instanceof InvalidConfigurationException) {
            wanted.entrySet().removeIf(entry -> !ESSENTIAL.contains(entry.getKey())
                && tryCreate(name, original, Map.ofEntries(entry), true) instanceof InvalidConfigurationException);
            refusal = tryCreate(name, original, wanted, false);
        }
        if (refusal != null && !(refusal instanceof TopicExistsException)) {
            throw new ConnectException("cannot create topic " + name + " with the settings of its source: "
                + refusal.getMessage() + "; create it with 'ottla topic create'");
        }
    }

    private Throwable tryCreate(String name, Topic original, Map<String, String> configs, boolean validateOnly) {
        int factor = settings.getInt("replication.factor");
        NewTopic topic = new NewTopic(name, Optional.of(original.partitions()),
            factor < 0 ? Optional.empty() : Optional.of((short) factor)).configs(configs);
        return failure(target.createTopics(List.of(topic), new CreateTopicsOptions().validateOnly(validateOnly)).all());
    }

    /** MirrorMaker leaves out what the source's brokers set for all topics, such as their retention. */
    private void inherit(String name, Topic original, Topic copy) {
        for (ConfigEntry entry : original.config().entries()) {
            ConfigEntry present = copy == null ? null : copy.config().get(entry.name());
            if (!isCopied(entry) || isOwn(entry) || entry.isDefault()
                    || copy != null && (present == null || isOwn(present) || isSame(entry, present))) {
                continue;
            }
            AlterConfigOp change = new AlterConfigOp(entry, AlterConfigOp.OpType.SET);
            Throwable refusal = failure(target.incrementalAlterConfigs(Map.of(resource(name), List.of(change))).all());
            if (refusal != null && ESSENTIAL.contains(entry.name())) {
                throw new ConnectException("cannot set " + entry.name() + "=" + entry.value() + " for topic "
                    + name + ": " + refusal.getMessage() + "; set it with 'ottla topic alter'");
            }
        }
    }

    /** Returns a sentence for each topic whose copy differs from it. */
    List<String> differences() {
        TopicFilter topics = settings.getConfiguredInstance("topic.filter.class", TopicFilter.class);
        Set<String> names = new TreeSet<>(result(source.listTopics().names()));
        names.removeIf(name -> !topics.shouldReplicateTopic(name) || policy.isInternalTopic(name));
        if (names.isEmpty()) {
            return List.of("no topic of the source matches " + settings.originalsStrings().get("topics"));
        }
        Map<String, Topic> copies = describe(target, names.stream().map(this::copyOf).toList());
        List<String> sentences = new ArrayList<>();
        describe(source, names).forEach((name, original) -> {
            Topic copy = copies.get(copyOf(name));
            if (copy == null) {
                sentences.add("topic " + name + " has no copy yet");
            } else if (!differences(original, copy).isEmpty()) {
                sentences.add("topic " + name + " differs: " + String.join(", ", differences(original, copy)));
            }
        });
        return sentences;
    }

    private static Set<String> differences(Topic original, Topic copy) {
        Set<String> found = new TreeSet<>();
        if (original.partitions() != copy.partitions()) {
            found.add(original.partitions() + " partitions in the source and " + copy.partitions() + " here");
        }
        for (ConfigEntry entry : original.config().entries()) {
            ConfigEntry present = copy.config().get(entry.name());
            // Throttles name brokers of the source, and last only while replicas move.
            // A promoted topic remembers its mirror in settings, which say nothing about its records.
            if (entry.value() == null || entry.name().endsWith(".throttled.replicas") || entry.name().startsWith("mirror.")
                    || (present == null ? !isOwn(entry) : isSame(entry, present))) {
                continue;
            }
            found.add("%s is %s in the source and %s here".formatted(
                entry.name(), entry.value(), present == null ? "not set" : present.value()));
        }
        return found;
    }

    private static boolean isSame(ConfigEntry one, ConfigEntry other) {
        return Objects.equals(items(one), items(other));
    }

    private static Set<String> items(ConfigEntry entry) {
        return new TreeSet<>(Arrays.asList(String.valueOf(entry.value()).strip().split("\\s*,\\s*")));
    }

    private boolean isCopied(ConfigEntry entry) {
        return entry.value() != null && !entry.isSensitive() && filter.shouldReplicateConfigProperty(entry.name());
    }

    private static boolean isOwn(ConfigEntry entry) {
        return entry.source() == ConfigSource.DYNAMIC_TOPIC_CONFIG;
    }

    private String copyOf(String name) {
        return policy.formatRemoteTopic(settings.getString("source.cluster.alias"), name);
    }

    private static ConfigResource resource(String name) {
        return new ConfigResource(ConfigResource.Type.TOPIC, name);
    }

    /** Returns the topics that exist, by name. */
    private static Map<String, Topic> describe(Admin admin, Collection<String> names) {
        var descriptions = admin.describeTopics(names).topicNameValues();
        var configs = admin.describeConfigs(names.stream().map(Copies::resource).toList()).values();
        Map<String, Topic> topics = new TreeMap<>();
        descriptions.forEach((name, description) -> {
            KafkaFuture<Config> config = configs.get(resource(name));
            if (!(failure(description) instanceof UnknownTopicOrPartitionException)
                    && !(failure(config) instanceof UnknownTopicOrPartitionException)) {
                topics.put(name, new Topic(result(description).partitions().size(), result(config)));
            }
        });
        return topics;
    }

    private static <T> T result(KafkaFuture<T> future) {
        Throwable failure = failure(future);
        if (failure != null) {
            throw new ConnectException("cannot read the settings of topics: " + failure.getMessage());
        }
        return future.toCompletionStage().toCompletableFuture().join();
    }

    /** Waits for a request, which the client's timeout bounds; returns why it failed, or null. */
    private static Throwable failure(KafkaFuture<?> future) {
        try {
            future.get();
            return null;
        } catch (ExecutionException error) {
            return error.getCause();
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            return error;
        }
    }

    @Override
    public void close() {
        source.close(Duration.ZERO);
        target.close(Duration.ZERO);
    }
}
