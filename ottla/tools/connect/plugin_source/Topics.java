package ottla.connect;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InterruptException;

/** The topics of a connector's tables. Methods throw {@link KafkaException}. */
final class Topics implements AutoCloseable {
    private static final String CREATION = "topic.creation.default.";
    /** Long enough for a change of leader. */
    static final int TIMEOUT_MS = 30_000;

    private final Map<String, String> config;
    private final Admin admin;

    Topics(Map<String, String> config) {
        this.config = config;
        Map<String, Object> settings = WorkerSettings.connection("admin", config);
        settings.put("default.api.timeout.ms", TIMEOUT_MS);
        admin = Admin.create(settings);
    }

    /** Returns the setting because of which a table may not have a topic of its own name, or null. */
    static String reroutingSetting(Map<String, String> config) {
        for (String transform : config.getOrDefault("transforms", "").split(",")) {
            String key = "transforms." + transform.strip() + ".type";
            if (!transform.isBlank() && !config.getOrDefault(key, "").matches(
                    ".*\\.ExtractNewRecordState|org\\.apache\\.kafka\\..*(Key|Value|Headers?)")) {
                return key;
            }
        }
        return config.keySet().stream()
            .filter(key -> key.matches("topic\\.(naming\\.strategy|delimiter)|transforms\\..*\\.route\\.by\\.field"))
            .findFirst().orElse(null);
    }

    static String legalName(String text) {
        StringBuilder name = new StringBuilder();
        text.chars().forEach(unit -> name.append(
            unit < 128 && Character.isLetterOrDigit(unit) || ".-".indexOf(unit) >= 0 ? (char) unit : '_'));
        return name.toString();
    }

    String of(String table) {
        return of(config, table);
    }

    static String of(Map<String, String> config, String table) {
        return legalName(config.get("topic.prefix") + "." + table);
    }

    /** Creates the missing topics. Kafka Connect would wait for a record, which an empty table lacks. */
    void create(Collection<String> tables) {
        Map<String, String> settings = new HashMap<>();
        config.forEach((key, value) -> {
            if (key.startsWith(CREATION)) {
                settings.put(key.substring(CREATION.length()), value.strip());
            }
        });
        String partitions = settings.remove("partitions");
        String replicas = settings.remove("replication.factor");
        if (partitions == null || replicas == null || config.containsKey("topic.creation.groups")
                || "false".equals(WorkerSettings.get().get("topic.creation.enable"))) {
            return;
        }
        Set<String> existing = result(admin.listTopics().names());
        result(admin.createTopics(tables.stream().map(this::of).filter(topic -> !existing.contains(topic))
            .map(topic -> new NewTopic(topic, Integer.parseInt(partitions), Short.parseShort(replicas)).configs(settings))
            .toList()).all());
    }

    void createForDescriptions() {
        if (!result(admin.listTopics().names()).contains(Descriptions.TOPIC)) {
            result(admin.createTopics(List.of(new NewTopic(Descriptions.TOPIC, 1, (short) -1)
                .configs(Map.of("cleanup.policy", "compact")))).all());
        }
    }

    /** Returns the high watermarks of those topics that exist. */
    Map<TopicPartition, Long> endOffsets(Collection<String> tables) {
        List<String> names = tables.stream().map(this::of).filter(result(admin.listTopics().names())::contains).toList();
        Map<TopicPartition, OffsetSpec> wanted = new HashMap<>();
        result(admin.describeTopics(names).allTopicNames()).forEach((topic, description) -> description.partitions()
            .forEach(each -> wanted.put(new TopicPartition(topic, each.partition()), OffsetSpec.latest())));
        Map<TopicPartition, Long> offsets = new HashMap<>();
        result(admin.listOffsets(wanted).all()).forEach((partition, found) -> offsets.put(partition, found.offset()));
        return offsets;
    }

    static <T> T result(KafkaFuture<T> future) {
        try {
            return future.get();
        } catch (ExecutionException error) {
            throw new KafkaException(error.getCause().getMessage(), error.getCause());
        } catch (InterruptedException error) {
            throw new InterruptException(error);
        }
    }

    @Override
    public void close() {
        admin.close(Duration.ZERO);
    }
}
