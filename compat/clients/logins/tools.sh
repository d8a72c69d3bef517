#!/bin/bash
# Kafka's own tools for rules and users, as a user that logs in: ./tools.sh logins.properties 'jars/*'
. "$(dirname "$0")/../steps.sh"

given() { grep "^$1=" "$properties" | cut -d= -f2-; }

properties=$1
jars=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
topic=$(new_name logins)

# configured USER PASSWORD: write the options with which a tool logs in, and print their file.
configured() {
  cat >"$work/$1" <<END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="$1" password="$2";
ssl.truststore.type=PEM
ssl.truststore.location=$(given ca)
END
  echo "$work/$1"
}

tool() {
  timeout 90 java -Xmx256m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
    -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$jars" "$@" \
    --bootstrap-server "$(given SASL_SSL)" --command-config "$administrator"
}

acls() { tool org.apache.kafka.tools.AclCommand "$@"; }
configs() { tool org.apache.kafka.tools.ConfigCommand "$@"; }
holds() { echo "$1" | grep -qE "$2" || fail "no '$2' in: $1"; }

rules() {
  acls --add --allow-principal User:billing --operation Read --topic "$topic" \
    --resource-pattern-type prefixed
  holds "$(acls --list --topic "$topic" --resource-pattern-type match)" \
    'principal=User:billing.*operation=READ.*permissionType=ALLOW'
  acls --remove --force --topic "$topic" --resource-pattern-type prefixed
  ! acls --list --topic "$topic" --resource-pattern-type match | grep -q billing ||
    fail "the rule is still there"
}

users() {
  configs --alter --entity-type users --entity-name billing \
    --add-config 'SCRAM-SHA-512=[password=billing-secret]'
  holds "$(configs --describe --entity-type users --entity-name billing)" 'SCRAM-SHA-512=iterations'
  administrator=$(configured billing billing-secret) acls --list
  configs --alter --entity-type users --entity-name billing --delete-config SCRAM-SHA-512
}

quotas() {
  configs --alter --entity-type users --entity-name billing \
    --add-config request_percentage=50,controller_mutation_rate=2.5
  holds "$(configs --describe --entity-type users --entity-name billing)" 'request_percentage=50'
  configs --alter --entity-type ips --entity-name 10.0.0.1 --add-config connection_creation_rate=20
  holds "$(configs --describe --entity-type ips --entity-name 10.0.0.1)" \
    'connection_creation_rate=20'
}

administrator=$(configured "$(given user)" "$(given password)")
step "kafka-acls.sh: add, list and remove" rules
step "kafka-configs.sh: a user with a password" users
step "kafka-configs.sh: quotas of users and addresses" quotas
exit $failed
