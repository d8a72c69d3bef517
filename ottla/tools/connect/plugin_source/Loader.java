package ottla.connect;

import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.sink.SinkConnector;

/** Loads topics into PostgreSQL, with one {@link LoaderTask}. ottla/tools/connect/loaders.py has its settings. */
public final class Loader extends SinkConnector {
    private Map<String, String> config;

    @Override
    public void start(Map<String, String> config) {
        this.config = config;
    }

    @Override
    public Class<? extends Task> taskClass() {
        return LoaderTask.class;
    }

    @Override
    public List<Map<String, String>> taskConfigs(int maxTasks) {
        return List.of(config);
    }

    @Override
    public ConfigDef config() {
        return new ConfigDef().define("database.password", ConfigDef.Type.PASSWORD, null,
            ConfigDef.Importance.HIGH, "The password of the destination's user.");
    }

    @Override
    public String version() {
        return "1";
    }

    @Override
    public void stop() {}
}
