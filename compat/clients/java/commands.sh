# Runs Kafka's command-line tools. Sourced by scenarios whose arguments are the brokers and the jars.
. "$(dirname "$0")/../steps.sh"

bootstrap=$1
jars=$2
topic=$(new_name tools)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# tool CLASS [ARGUMENT..]: run a main class as the scripts of Kafka's distribution do.
tool() {
  java_tool "$@" --bootstrap-server "$bootstrap"
}

java_tool() {
  timeout 90 java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
    -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$jars" "$@"
}

topics() { tool org.apache.kafka.tools.TopicCommand "$@"; }
configs() { tool org.apache.kafka.tools.ConfigCommand "$@"; }
groups() { tool org.apache.kafka.tools.consumer.group.ConsumerGroupCommand "$@"; }
produce() { tool org.apache.kafka.tools.ConsoleProducer "$@"; }
consume() { tool org.apache.kafka.tools.consumer.ConsoleConsumer "$@"; }

# holds TEXT PATTERN: fail unless the text has it.
holds() {
  echo "$1" | grep -qE "$2" || fail "no '$2' in: $1"
}
