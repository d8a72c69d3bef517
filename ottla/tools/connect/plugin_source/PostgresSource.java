package ottla.connect;

import io.debezium.connector.postgresql.PostgresConnector;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.common.config.Config;
import org.apache.kafka.connect.connector.Task;

/** Debezium's connector for PostgreSQL, with {@link PostgresTask} around its task. */
public final class PostgresSource extends PostgresConnector {
    @Override
    public Class<? extends Task> taskClass() {
        return PostgresTask.class;
    }

    @Override
    public Config validate(Map<String, String> config) {
        // The name of a table need not be a valid regular expression; Selection reads these lists.
        Map<String, String> others = new HashMap<>(config);
        others.keySet().removeAll(Selection.SETTINGS);
        return super.validate(others);
    }
}
