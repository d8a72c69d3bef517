package ottla.connect;

import java.util.Arrays;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.connect.mirror.MirrorSourceTask;

/**
 * Writes to a copy only once it exists with its settings.
 *
 * <p>MirrorMaker only logs that it could not create a topic. Its first record would then create the
 * topic with the cluster's defaults, and a compacted topic would lose its records after a week.
 */
public final class MirrorTask extends WrappingTask {
    public MirrorTask() {
        super(new MirrorSourceTask());
    }

    @Override
    public void start(Map<String, String> config) {
        try (Copies copies = new Copies(config, Copies.PREPARE_TIMEOUT_MS)) {
            copies.prepare(Arrays.stream(config.get("task.assigned.partitions").split(","))
                .map(partition -> partition.substring(0, partition.lastIndexOf('-')))
                .collect(Collectors.toSet()));
        }
        super.start(config);
    }
}
