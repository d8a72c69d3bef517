#!/bin/sh
# Stands in for Kafka's own script where confluent-kafka's tests set quotas with it.
exec java -Xmx256m -XX:TieredStopAtLevel=1 -cp "$KAFKA_JARS/*" org.apache.kafka.tools.ConfigCommand "$@"
