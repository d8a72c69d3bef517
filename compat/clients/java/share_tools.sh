#!/bin/bash
# Kafka's command-line tools for share groups: ./share_tools.sh 127.0.0.1:9092 'jars/*'
. "$(dirname "$0")/commands.sh"

share_groups() { tool org.apache.kafka.tools.consumer.group.ShareGroupCommand "$@"; }

from_earliest() {
  configs --alter --entity-type groups --entity-name "$1" \
    --add-config share.auto.offset.reset=earliest,share.delivery.count.limit=3
}

settings() {
  from_earliest "$topic"
  holds "$(configs --describe --entity-type groups --entity-name "$topic")" \
    'share.auto.offset.reset=earliest.*DYNAMIC_GROUP_CONFIG'
}

console() {
  topics --create --topic "$topic" --partitions 1
  seq 0 99 | produce --topic "$topic"
  same "$(tool org.apache.kafka.tools.consumer.ConsoleShareConsumer --topic "$topic" \
    --group "$topic" --max-messages 100)" "$(seq 0 99)" "what was consumed"
}

described() {
  holds "$(share_groups --list --state)" "^$topic +Empty"
  holds "$(share_groups --describe --group "$topic")" "^$topic +$topic +0 +100 +0 *\$"
  holds "$(share_groups --describe --group "$topic" --state --verbose)" "^$topic .*Empty"
}

reset() {
  share_groups --reset-offsets --group "$topic" --topic "$topic" --to-earliest --execute
  holds "$(share_groups --describe --group "$topic")" "^$topic +$topic +0 +0 +100 *\$"
}

verifiable() {
  local told
  told=$(tool org.apache.kafka.tools.VerifiableShareConsumer --topic "$topic" \
    --group-id "$topic" --max-messages 100 --acknowledgement-mode sync)
  holds "$told" '"name":"records_consumed".*"count":100'
  holds "$told" '"name":"offsets_acknowledged".*"success":true'
}

performance() {
  tool org.apache.kafka.tools.ProducerPerformance --topic "$topic-performance" \
    --num-records 50000 --record-size 100 --throughput -1 --command-property acks=all
  from_earliest "$topic-performance"
  holds "$(tool org.apache.kafka.tools.ShareConsumerPerformance --topic "$topic-performance" \
    --group "$topic-performance" --num-records 50000 --threads 2 --timeout 30000)" \
    ', 50[0-9]{3}, '
}

deleted() {
  holds "$(share_groups --delete-offsets --group "$topic" --topic "$topic")" "$topic +Successful"
  holds "$(share_groups --delete --group "$topic")" 'was successful'
  ! share_groups --list | grep -q "^$topic\$" || fail "the group is still listed"
}

step "configs, alter and describe a share group" settings
step "console share consumer" console
step "share-groups, list and describe" described
step "share-groups, reset offsets" reset
step "verifiable share consumer" verifiable
step "share consumer performance" performance
step "share-groups, delete offsets and the group" deleted
exit $failed
