package ottla.connect;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.health.ConnectClusterState;
import org.apache.kafka.connect.sink.SinkRecord;
import org.apache.kafka.connect.sink.SinkTask;

/**
 * Passes records to a child process, ottla.tools.loading, and moves the consumer as that replies.
 * The child has Ottla's decoders and its writer for PostgreSQL; ottla/tools/loading/messages.py defines the messages.
 */
public final class LoaderTask extends SinkTask {
    private static final String PYTHON = "OTTLA_CONNECT_PYTHON";
    /** The child retries stopped topics when it is called, so it is called without records too. */
    private static final long POLL_MS = 1_000;
    /** Brokers state their gRPC addresses only once they are upgraded from 0.8.0. */
    private static final long LOOK_AGAIN_MS = 60_000;
    private static final ObjectMapper JSON = new ObjectMapper().disable(JsonGenerator.Feature.AUTO_CLOSE_TARGET);

    /** Kafka Connect gives it to {@link Routes}, but not to tasks. */
    static volatile ConnectClusterState cluster;

    private final Map<TopicPartition, OffsetAndMetadata> loaded = new HashMap<>();
    private String name;
    private LoadedTopics topics;
    private Process child;
    private BufferedReader replies;
    private boolean isReassigned;
    private boolean hasProgress;
    private boolean lacksServers;
    private long lookAtNs;
    private long checkAtNs = System.nanoTime();
    private long commitAtNs = System.nanoTime();

    @Override
    public void start(Map<String, String> config) {
        String python = System.getenv(PYTHON);
        if (python == null) {
            throw new ConnectException("a loader needs a worker that 'ottla connect up' has started");
        }
        name = config.get("name");
        topics = new LoadedTopics(config);
        try {
            child = new ProcessBuilder(python, "-P", "-m", "ottla.tools.loading")
                .redirectError(ProcessBuilder.Redirect.INHERIT).start();
        } catch (IOException error) {
            throw new ConnectException("cannot start the loader's process: " + error.getMessage());
        }
        replies = child.inputReader(StandardCharsets.UTF_8);
        ask(Map.of("config", config, "kafka", WorkerSettings.connection("consumer", config),
            "advertised_registries", topics.advertisedRegistries()));
        context.timeout(POLL_MS);
    }

    @Override
    public void open(Collection<TopicPartition> partitions) {
        isReassigned = true;
    }

    @Override
    public void close(Collection<TopicPartition> partitions) {
        isReassigned = true;
        loaded.keySet().removeAll(partitions);
    }

    @Override
    public void put(Collection<SinkRecord> records) {
        context.timeout(POLL_MS);
        if (records.isEmpty() && isPaused()) {
            return;  // The child would note that it follows the topics.
        }
        Set<TopicPartition> assigned = context.assignment();
        Map<String, Object> batch = new HashMap<>();
        batch.put("records", records.stream().map(LoaderTask::fields).toList());
        if (System.nanoTime() - checkAtNs >= 0 || records.stream().anyMatch(each -> each.originalKafkaOffset() == 0)) {
            isReassigned = isReassigned || topics.isAnyRecreated();
            checkAtNs = System.nanoTime() + POLL_MS * 1_000_000;
        }
        if (isReassigned || (lacksServers && System.nanoTime() - lookAtNs >= 0)) {
            Map<String, String> brokers = topics.brokers();
            batch.put("brokers", brokers);
            lacksServers = brokers.get("grpc_servers").isEmpty();
            lookAtNs = System.nanoTime() + LOOK_AGAIN_MS * 1_000_000;
        }
        if (isReassigned) {
            batch.put("assignment", topics.describe(assigned));
            isReassigned = false;
        }
        JsonNode reply = ask(batch);
        Set<String> paused = new HashSet<>();
        reply.get("paused").forEach(topic -> paused.add(topic.asText()));
        context.pause(assigned.stream().filter(each -> paused.contains(each.topic())).toArray(TopicPartition[]::new));
        context.resume(assigned.stream().filter(each -> !paused.contains(each.topic())).toArray(TopicPartition[]::new));
        reply.get("seek").forEach(each -> context.offset(partition(each), each.get("offset").asLong()));
        reply.get("loaded").forEach(each -> loaded.put(partition(each), loadedOffset(each)));
        hasProgress |= !reply.get("loaded").isEmpty();
        // Kafka Connect commits before it seeks, and ignores offsets beyond the consumer's.
        if (hasProgress && reply.get("seek").isEmpty() && System.nanoTime() - commitAtNs >= 0) {
            context.requestCommit();
            hasProgress = false;
            commitAtNs = System.nanoTime() + POLL_MS * 1_000_000;
        }
    }

    private boolean isPaused() {
        try {
            return cluster != null && "PAUSED".equals(cluster.connectorHealth(name).connectorState().state());
        } catch (ConnectException noStatusYet) {
            return false;
        }
    }

    @Override
    public Map<TopicPartition, OffsetAndMetadata> preCommit(Map<TopicPartition, OffsetAndMetadata> consumed) {
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>(loaded);
        offsets.keySet().retainAll(consumed.keySet());
        return offsets;
    }

    private static List<Object> fields(SinkRecord record) {
        Map<String, Object> headers = new HashMap<>();
        record.headers().forEach(header -> headers.put(header.key(), header.value()));
        return Arrays.asList(record.originalTopic(), record.originalKafkaPartition(), record.originalKafkaOffset(),
            record.timestamp(), record.key(), record.value(), headers);
    }

    private static TopicPartition partition(JsonNode position) {
        return new TopicPartition(position.get("topic").asText(), position.get("partition").asInt());
    }

    /** Without metadata, Kafka Connect would take an offset to which it has sought as committed already. */
    private static OffsetAndMetadata loadedOffset(JsonNode position) {
        return new OffsetAndMetadata(position.get("offset").asLong(), "loaded");
    }

    private JsonNode ask(Object message) {
        try {
            JSON.writeValue(child.getOutputStream(), message);
            child.getOutputStream().write('\n');
            child.getOutputStream().flush();
            String line = replies.readLine();
            if (line == null) {
                throw new IOException("it has exited");
            }
            JsonNode reply = JSON.readTree(line);
            if (!reply.get("failure").asText().isEmpty()) {
                throw new ConnectException(reply.get("failure").asText());
            }
            return reply;
        } catch (IOException error) {
            throw new ConnectException("the loader's process failed (" + error.getMessage() + "); see the worker's log");
        }
    }

    @Override
    public String version() {
        return "1";
    }

    @Override
    public void stop() {
        if (child != null) {
            child.destroy();
        }
        if (topics != null) {
            topics.close();
        }
    }
}
