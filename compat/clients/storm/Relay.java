// Copies a topic with Storm's spout and bolt for Kafka, in a local cluster, until it is killed.
//
//     java Relay BOOTSTRAP NAME SOURCE TARGET
//
// Its progress is in the committed offsets of the group NAME.

import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.storm.Config;
import org.apache.storm.LocalCluster;
import org.apache.storm.kafka.bolt.KafkaBolt;
import org.apache.storm.kafka.bolt.mapper.FieldNameBasedTupleToKafkaMapper;
import org.apache.storm.kafka.spout.KafkaSpout;
import org.apache.storm.kafka.spout.KafkaSpoutConfig;
import org.apache.storm.topology.TopologyBuilder;

public class Relay {
    public static void main(String[] arguments) throws Exception {
        System.setProperty("org.slf4j.simpleLogger.defaultLogLevel", "warn");
        String bootstrap = arguments[0], name = arguments[1];
        TopologyBuilder builder = new TopologyBuilder();
        builder.setSpout("source", spout(bootstrap, name, arguments[2]));
        builder.setBolt("target", bolt(bootstrap, arguments[3])).globalGrouping("source");

        Config config = new Config();
        // After the default of 30 s, Storm would replay tuples that only wait for a new leader.
        config.setMessageTimeoutSecs(300);
        try (LocalCluster cluster = new LocalCluster()) {
            cluster.submitTopology(name, config, builder.createTopology());
            new CountDownLatch(1).await();
        }
    }

    static KafkaSpout<String, String> spout(String bootstrap, String group, String topic) {
        return new KafkaSpout<>(KafkaSpoutConfig.builder(bootstrap, topic)
            .setProp("group.id", group)
            .setProcessingGuarantee(KafkaSpoutConfig.ProcessingGuarantee.AT_LEAST_ONCE)
            .setOffsetCommitPeriodMs(500)
            .build());
    }

    static KafkaBolt<String, String> bolt(String bootstrap, String topic) {
        Properties producer = new Properties();
        producer.setProperty("bootstrap.servers", bootstrap);
        producer.setProperty("key.serializer", StringSerializer.class.getName());
        producer.setProperty("value.serializer", StringSerializer.class.getName());
        return new KafkaBolt<String, String>()
            .withTopicSelector(topic)
            .withTupleToKafkaMapper(new FieldNameBasedTupleToKafkaMapper<>("key", "value"))
            .withProducerProperties(producer);
    }
}
