package ottla.connect;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.AbstractConfig;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.errors.UnknownMemberIdException;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.mirror.MirrorSourceConfig;

/**
 * Prepares the return of promoted topics to the cluster that they were mirrored from.
 *
 * <p>That cluster is now the target. If nothing has written to it since the promotion, each of its
 * partitions ends where the new records of the source begin, and earlier offsets mean the same in
 * both clusters.
 */
final class SharedHistory implements AutoCloseable {
    private static final int TIMEOUT_MS = Copies.PREPARE_TIMEOUT_MS;
    private static final int FIRST_WINDOW = 16;
    private static final int NAMED_MAX = 10;

    private final AbstractConfig settings;
    private final Admin source;
    private final Admin target;

    SharedHistory(Map<String, String> config) {
        settings = new MirrorSourceConfig(config);
        source = Admin.create(Copies.clientSettings(settings, "source", "admin", TIMEOUT_MS));
        try {
            target = Admin.create(Copies.clientSettings(settings, "target", "admin", TIMEOUT_MS));
        } catch (RuntimeException error) {
            source.close(Duration.ZERO);
            throw error;
        }
    }

    /** Checks the target's partitions, sets the offsets of groups there, and returns the partitions' ends. */
    List<Map<String, Object>> prepare() throws ExecutionException, InterruptedException {
        Set<String> names = Positions.selectedTopics(settings, source);
        requirePromoted(names);
        names.retainAll(target.listTopics().names().get());
        if (names.isEmpty()) {
            throw new ConnectException("no selected topic exists in both clusters; check --topic, and "
                + "that the worker was started with --kafka and the address of the cluster to return to");
        }
        if (source.describeCluster().clusterId().get().equals(target.describeCluster().clusterId().get())) {
            throw new ConnectException("the worker writes to the cluster of --from; start one with "
                + "--kafka and the address of the cluster to return to");
        }
        Map<TopicPartition, Long> ends = Positions.ends(target, names);
        requireShared(ends, Positions.ends(source, names));
        commitSharedOffsets(ends);
        return ends.entrySet().stream().map(each -> Map.<String, Object>of("topic", each.getKey().topic(),
            "partition", each.getKey().partition(), "end", each.getValue())).toList();
    }

    /** A mirror and a connector in the other direction would copy the same records forever. */
    private void requirePromoted(Set<String> names) throws ExecutionException, InterruptedException {
        var resources = names.stream().map(name -> new ConfigResource(ConfigResource.Type.TOPIC, name)).toList();
        Set<String> mirrored = new TreeSet<>();
        source.describeConfigs(resources).all().get().forEach((resource, config) -> {
            ConfigEntry entry = config.get("mirror.source");
            if (entry != null && entry.value() != null && !entry.value().isEmpty()) {
                mirrored.add(resource.name());
            }
        });
        if (!mirrored.isEmpty()) {
            throw new ConnectException("these topics are not promoted, so they have no records to return: "
                + named(mirrored) + "; leave them out of --topic");
        }
    }

    private void requireShared(Map<TopicPartition, Long> ends, Map<TopicPartition, Long> sourceEnds) {
        Set<String> diverged = new TreeSet<>();
        try (var newer = Positions.consumer(settings, "source", TIMEOUT_MS);
                var older = Positions.consumer(settings, "target", TIMEOUT_MS)) {
            ends.forEach((partition, end) -> {
                if (sourceEnds.getOrDefault(partition, -1L) < end || !isShared(newer, older, partition, end)) {
                    diverged.add(partition.toString());
                }
            });
        }
        if (!diverged.isEmpty()) {
            throw new ConnectException("in the cluster to return to, these partitions have records that were "
                + "never mirrored: " + named(diverged) + "; save those records, and delete their topics there "
                + "so that they are copied whole");
        }
    }

    /** Whether the target has the source's last record before {@code end}, or has cleaned it away. */
    private static boolean isShared(KafkaConsumer<byte[], byte[]> source, KafkaConsumer<byte[], byte[]> target,
            TopicPartition partition, long end) {
        List<TopicPartition> only = List.of(partition);
        if (source.endOffsets(only).get(partition) < end || target.endOffsets(only).get(partition) < end) {
            return false;  // The promotion left no transaction open.
        }
        long start = Math.max(source.beginningOffsets(only).get(partition), target.beginningOffsets(only).get(partition));
        long deadlineNs = System.nanoTime() + Duration.ofMillis(TIMEOUT_MS).toNanos();
        for (long to = end, window = FIRST_WINDOW; to > start; to -= window, window *= 2) {
            var last = lastRecord(source, partition, Math.max(start, to - window), to, deadlineNs);
            if (last != null) {
                var same = lastRecord(target, partition, last.offset(), last.offset() + 1, deadlineNs);
                return same == null ? last.value() == null : same.timestamp() == last.timestamp()
                    && Arrays.equals(same.key(), last.key()) && Arrays.equals(same.value(), last.value());
            }
        }
        return true;
    }

    /** Returns the last committed record in a range of offsets, or null. */
    private static ConsumerRecord<byte[], byte[]> lastRecord(
            KafkaConsumer<byte[], byte[]> consumer, TopicPartition partition, long from, long to, long deadlineNs) {
        consumer.assign(List.of(partition));
        consumer.seek(partition, from);
        ConsumerRecord<byte[], byte[]> last = null;
        while (consumer.position(partition) < to) {
            if (System.nanoTime() > deadlineNs) {
                throw new TimeoutException("partition " + partition + " was not read in time; retry");
            }
            for (var record : consumer.poll(Duration.ofMillis(100))) {
                last = record.offset() < to ? record : last;
            }
        }
        return last;
    }

    /** MirrorMaker translates only offsets of records that it copies, so earlier ones are set here. */
    private void commitSharedOffsets(Map<TopicPartition, Long> ends) throws ExecutionException, InterruptedException {
        List<GroupListing> groups = Positions.consumerGroups(source);
        var present = Positions.offsets(target, groups);
        for (var group : Positions.offsets(source, groups).entrySet()) {
            Map<TopicPartition, OffsetAndMetadata> changes = new HashMap<>();
            group.getValue().forEach((partition, commit) -> {
                if (commit != null && ends.containsKey(partition)) {
                    long offset = Math.min(commit.offset(), ends.get(partition));
                    OffsetAndMetadata before = present.get(group.getKey()).get(partition);
                    if (before == null || before.offset() != offset) {
                        changes.put(partition, new OffsetAndMetadata(offset, commit.metadata()));
                    }
                }
            });
            if (!changes.isEmpty()) {
                commit(group.getKey(), changes);
            }
        }
    }

    private void commit(String group, Map<TopicPartition, OffsetAndMetadata> offsets) throws InterruptedException {
        try {
            target.alterConsumerGroupOffsets(group, offsets).all().get();
        } catch (ExecutionException error) {
            String why = error.getCause() instanceof UnknownMemberIdException
                ? "it has members there; stop them" : error.getCause().getMessage();
            throw new ConnectException("cannot set the offsets of group " + group + " in the cluster to return to: " + why);
        }
    }

    private static String named(Collection<String> names) {
        List<String> shown = new ArrayList<>(names).subList(0, Math.min(names.size(), NAMED_MAX));
        return String.join(", ", shown) + (names.size() > NAMED_MAX ? " and " + (names.size() - NAMED_MAX) + " more" : "");
    }

    @Override
    public void close() {
        source.close(Duration.ZERO);
        target.close(Duration.ZERO);
    }
}
