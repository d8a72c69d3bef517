package ottla.connect;

import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.mirror.MirrorSourceConnector;

/** MirrorMaker's connector for records, with {@link MirrorTask} around its tasks. */
public final class MirrorSource extends MirrorSourceConnector {
    @Override
    public Class<? extends Task> taskClass() {
        return MirrorTask.class;
    }
}
