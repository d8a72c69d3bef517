// For each record, writes how many records its key has had so far, until it is killed.
//
//     java RunningCount BOOTSTRAP NAME SOURCE TARGET
//
// Every start has an empty state directory, so Samza must restore the counts from their changelog.

import java.io.IOException;
import java.io.StringReader;
import java.nio.file.Files;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import org.apache.log4j.BasicConfigurator;
import org.apache.log4j.Level;
import org.apache.log4j.Logger;
import org.apache.samza.application.TaskApplication;
import org.apache.samza.application.descriptors.TaskApplicationDescriptor;
import org.apache.samza.config.MapConfig;
import org.apache.samza.context.Context;
import org.apache.samza.runtime.LocalApplicationRunner;
import org.apache.samza.serializers.KVSerde;
import org.apache.samza.serializers.StringSerde;
import org.apache.samza.storage.kv.KeyValueStore;
import org.apache.samza.system.IncomingMessageEnvelope;
import org.apache.samza.system.OutgoingMessageEnvelope;
import org.apache.samza.system.SystemStream;
import org.apache.samza.system.kafka.descriptors.KafkaSystemDescriptor;
import org.apache.samza.task.InitableTask;
import org.apache.samza.task.MessageCollector;
import org.apache.samza.task.StreamTask;
import org.apache.samza.task.StreamTaskFactory;
import org.apache.samza.task.TaskCoordinator;

public record RunningCount(String source, String target) implements TaskApplication {
    static final String SETTINGS = """
        # One process, without YARN or ZooKeeper.
        app.name=%2$s
        job.name=%2$s
        processor.id=0
        job.jmx.enabled=false
        job.coordinator.factory=org.apache.samza.standalone.PassthroughJobCoordinatorFactory
        task.name.grouper.factory=org.apache.samza.container.grouper.task.SingleContainerGrouperFactory

        job.default.system=kafka
        systems.kafka.samza.factory=org.apache.samza.system.kafka.KafkaSystemFactory
        systems.kafka.consumer.bootstrap.servers=%1$s
        systems.kafka.producer.bootstrap.servers=%1$s
        systems.kafka.default.stream.samza.offset.default=oldest
        # To survive the loss of a broker. The defaults are two replicas and acks=1.
        systems.kafka.default.stream.replication.factor=3
        systems.kafka.producer.acks=all
        systems.kafka.producer.enable.idempotence=true

        task.checkpoint.factory=org.apache.samza.checkpoint.kafka.KafkaCheckpointManagerFactory
        task.commit.ms=1000

        job.logged.store.base.dir=%3$s/logged
        job.non-logged.store.base.dir=%3$s/other
        serializers.registry.string.class=org.apache.samza.serializers.StringSerdeFactory
        serializers.registry.long.class=org.apache.samza.serializers.LongSerdeFactory
        stores.totals.factory=org.apache.samza.storage.kv.RocksDbKeyValueStorageEngineFactory
        stores.totals.changelog=kafka.%2$s-changelog
        stores.totals.key.serde=string
        stores.totals.msg.serde=long
        """;

    public static void main(String[] arguments) throws IOException {
        BasicConfigurator.configure();
        Logger.getRootLogger().setLevel(Level.WARN);

        String text = SETTINGS.formatted(arguments[0], arguments[1], Files.createTempDirectory("state"));
        Properties properties = new Properties();
        properties.load(new StringReader(text));
        Map<String, String> config = new HashMap<>();
        properties.forEach((key, value) -> config.put((String) key, (String) value));

        var application = new RunningCount(arguments[2], arguments[3]);
        var runner = new LocalApplicationRunner(application, new MapConfig(config));
        runner.run();
        runner.waitForFinish();
    }

    @Override
    public void describe(TaskApplicationDescriptor descriptor) {
        var kafka = new KafkaSystemDescriptor("kafka");
        var strings = KVSerde.of(new StringSerde(), new StringSerde());
        var output = new SystemStream("kafka", target);
        descriptor
            .withInputStream(kafka.getInputDescriptor(source, strings))
            .withOutputStream(kafka.getOutputDescriptor(target, strings))
            .withTaskFactory((StreamTaskFactory) () -> new CountingTask(output));
    }

    static class CountingTask implements InitableTask, StreamTask {
        private final SystemStream output;
        private KeyValueStore<Object, Long> totals;

        CountingTask(SystemStream output) {
            this.output = output;
        }

        @Override
        @SuppressWarnings("unchecked")
        public void init(Context context) {
            totals = (KeyValueStore<Object, Long>) context.getTaskContext().getStore("totals");
        }

        @Override
        public void process(IncomingMessageEnvelope input, MessageCollector collector, TaskCoordinator coordinator) {
            long total = Objects.requireNonNullElse(totals.get(input.getKey()), 0L) + 1;
            totals.put(input.getKey(), total);
            collector.send(new OutgoingMessageEnvelope(output, input.getKey(), String.valueOf(total)));
        }
    }
}
