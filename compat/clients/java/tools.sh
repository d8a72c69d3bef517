#!/bin/bash
# Kafka's own command-line tools with their usual options: ./tools.sh 127.0.0.1:9092 'jars/*'
# A third argument, the directory with broker-0, broker-1 and so on, lets it change the voters.
. "$(dirname "$0")/commands.sh"
data=${3:-}

create() {
  topics --create --topic "$topic" --partitions 4 --config retention.ms=86400000
  topics --create --topic "$topic" --if-not-exists
  holds "$(topics --list)" "^$topic\$"
}

describe() {
  local told
  told=$(topics --describe --topic "$topic")
  holds "$told" 'PartitionCount: 4'
  holds "$told" 'retention.ms=86400000'
  holds "$told" 'Partition: 3.*Leader: [0-9]+.*Isr: [0-9]'
  same "$(topics --describe --under-replicated-partitions)" "" "under-replicated partitions"
  same "$(topics --describe --unavailable-partitions)" "" "unavailable partitions"
}

alter() {
  topics --alter --topic "$topic" --partitions 6
  holds "$(topics --describe --topic "$topic")" 'PartitionCount: 6'
}

alter_configs() {
  configs --alter --entity-type topics --entity-name "$topic" \
    --add-config max.message.bytes=200000,cleanup.policy=[compact,delete]
  holds "$(configs --describe --entity-type topics --entity-name "$topic")" \
    'cleanup.policy=compact,delete'
  configs --alter --entity-type topics --entity-name "$topic" --delete-config cleanup.policy
  told=$(configs --describe --entity-type topics --entity-name "$topic" --all)
  holds "$told" 'cleanup.policy=delete'
  holds "$told" 'max.message.bytes=200000.*DYNAMIC_TOPIC_CONFIG'
}

broker_configs() {
  holds "$(configs --describe --entity-type brokers --entity-name 0 --all)" 'num.partitions='
}

console() {
  seq 0 99 | sed 's/.*/number:&\tkey-&\tvalue-&/' >"$work/lines"
  produce --topic "$topic" --reader-property parse.key=true --reader-property parse.headers=true \
    --compression-codec zstd --command-property acks=all <"$work/lines"
  consume --topic "$topic" --group "$topic-console" --from-beginning --max-messages 100 \
    --formatter-property print.key=true --formatter-property print.headers=true |
    sort -V >"$work/found"
  same "$(cat "$work/found")" "$(cat "$work/lines")" "what was consumed"
}

console_partition() {
  local found
  found=$(consume --topic "$topic" --partition 0 --offset earliest --max-messages 1 --timeout-ms 60000 \
    --formatter-property print.offset=true --formatter-property print.partition=true)
  holds "$found" 'Partition:0.Offset:0.value-'
}

group_listed() {
  holds "$(groups --list)" "^$topic-console\$"
  holds "$(groups --list --state Empty)" "$topic-console +Empty"
}

group_described() {
  local told
  told=$(groups --describe --group "$topic-console")
  holds "$told" "$topic-console +$topic +[0-9] +[0-9]+ +[0-9]+ +0 "
  holds "$(groups --describe --group "$topic-console" --state)" 'Empty'
  groups --describe --group "$topic-console" --members
}

group_reset() {
  holds "$(groups --reset-offsets --group "$topic-console" --topic "$topic" --to-earliest \
    --dry-run)" "$topic +0 +0"
  groups --reset-offsets --group "$topic-console" --topic "$topic" --to-earliest --execute
  same "$(consume --topic "$topic" --group "$topic-console" --max-messages 100 | sort -V)" \
    "$(seq 0 99 | sed 's/^/value-/')" "what was consumed again"
  groups --reset-offsets --group "$topic-console" --topic "$topic" --shift-by -1 --execute
  groups --reset-offsets --group "$topic-console" --topic "$topic" \
    --to-datetime 2020-01-01T00:00:00.000 --execute
}

group_deleted() {
  groups --delete-offsets --group "$topic-console" --topic "$topic"
  groups --delete --group "$topic-console"
  ! groups --list | grep -q "^$topic-console\$" || fail "the group is still listed"
}

new_protocol() {
  same "$(consume --topic "$topic" --group "$topic-new" --from-beginning --max-messages 100 \
    --command-property group.protocol=consumer | sort -V)" \
    "$(seq 0 99 | sed 's/^/value-/')" "what was consumed"
  holds "$(groups --describe --group "$topic-new" --state)" "$topic-new"
}

verifiable() {
  local told
  told=$(tool org.apache.kafka.tools.VerifiableProducer --topic "$topic-verifiable" \
    --max-messages 500 --acks -1)
  holds "$told" '"acked":500'
  told=$(tool org.apache.kafka.tools.VerifiableConsumer --topic "$topic-verifiable" \
    --group-id "$topic-verifiable" --max-messages 500 --reset-policy earliest)
  holds "$told" '"name":"partitions_assigned"'
  holds "$told" '"name":"offsets_committed".*"success":true'
  same "$(echo "$told" | grep '"name":"records_consumed"' | grep -o '"count":[0-9]*,"partitions"' |
    awk -F'[:,]' '{sum += $2} END {print sum}')" 500 "the number of records consumed"
}

performance() {
  local told
  told=$(tool org.apache.kafka.tools.ProducerPerformance --topic "$topic-performance" \
    --num-records 50000 --record-size 100 --throughput -1 \
    --command-property acks=all compression.type=lz4)
  holds "$told" '50000 records sent'
  told=$(tool org.apache.kafka.tools.ConsumerPerformance --topic "$topic-performance" \
    --num-records 50000 --timeout 30000)
  holds "$told" ', 50[0-9]{3}, '
}

offsets() {
  local told
  told=$(tool org.apache.kafka.tools.GetOffsetShell --topic "$topic-performance" --time latest)
  same "$(echo "$told" | awk -F: '{sum += $3} END {print sum}')" 50000 "the sum of the offsets"
  tool org.apache.kafka.tools.GetOffsetShell --topic "$topic-performance" --time earliest
  tool org.apache.kafka.tools.GetOffsetShell --topic "$topic-performance" --time max-timestamp
}

delete_records() {
  printf '{"partitions":[{"topic":"%s","partition":0,"offset":-1}],"version":1}' "$topic" \
    >"$work/delete.json"
  holds "$(tool org.apache.kafka.tools.DeleteRecordsCommand --offset-json-file \
    "$work/delete.json")" 'low_watermark: [0-9]'
}

cluster() {
  # These print what they learn; a failure ends them with a status.
  tool org.apache.kafka.tools.BrokerApiVersionsCommand | grep -q 'Produce(0): 0 to' ||
    fail "no Produce from 0 on"
  holds "$(tool org.apache.kafka.tools.ClusterTool cluster-id)" 'Cluster ID: '
  holds "$(tool org.apache.kafka.tools.LogDirsCommand --describe)" '"logDirs"'
}

quorum() {
  local told
  told=$(metadata_quorum describe --status)
  holds "$told" 'LeaderId'
  # Nobody is far behind in a cluster that has nothing to do.
  holds "$told" 'MaxFollowerLag: +[0-9]$'
}

metadata_quorum() {
  java_tool org.apache.kafka.tools.MetadataQuorumCommand --bootstrap-server "$bootstrap" "$@"
}

quorum_replication() {
  holds "$(metadata_quorum describe --replication)" '^[0-9]+\s+\S{22}\s+[0-9]+\s.*Leader'
}

# has_role BROKER PATTERN: wait for that role; the broker that responds may be a moment behind.
has_role() {
  local told
  for _ in $(seq 10); do
    told=$(metadata_quorum describe --replication)
    if echo "$told" | grep -qE "^$1\s.*($2)"; then return; fi
  done
  fail "broker $1 is not $2 in: $told"
}

# The controller is the hardest voter to remove: it must first hand over.
remove_controller() {
  local id directory
  metadata_quorum describe --replication | awk '$NF == "Leader" {print $1, $2}' >"$work/voter"
  read -r id directory <"$work/voter"
  ! metadata_quorum remove-controller -i "$id" -d AAAAAAAAAAAAAAAAAAAAAQ >"$work/told" 2>&1 ||
    fail "a voter was removed by the id of another directory"
  holds "$(cat "$work/told")" VoterNotFoundException
  holds "$(metadata_quorum remove-controller -i "$id" -d "$directory")" "Removed .*controller $id"
  has_role "$id" Observer
}

add_controller() {
  local id directory add=(--command-config "$work/voter.properties" add-controller)
  read -r id directory <"$work/voter"
  cat >"$work/voter.properties" <<EOF
node.id=$id
metadata.log.dir=$data/broker-$id
process.roles=controller
controller.listener.names=CONTROLLER
listeners=CONTROLLER://${bootstrap%%,*}
EOF
  holds "$(metadata_quorum "${add[@]}")" "Added controller $id with directory id $directory"
  has_role "$id" 'Follower|Leader'
  ! metadata_quorum "${add[@]}" >"$work/told" 2>&1 || fail "a voter was added twice"
  holds "$(cat "$work/told")" DuplicateVoterException
}

reassign() {
  local brokers
  brokers=$(tool org.apache.kafka.tools.ClusterTool list-endpoints |
    awk '$1 ~ /^[0-9]+$/ {print $1}' | paste -sd,)
  printf '{"topics":[{"topic":"%s"}],"version":1}' "$topic" >"$work/topics.json"
  moves --topics-to-move-json-file "$work/topics.json" --broker-list "$brokers" --generate |
    sed -n '/^Proposed/{n;p}' >"$work/moves.json"
  holds "$(moves --reassignment-json-file "$work/moves.json" --execute --throttle 50000000)" \
    'Successfully started'
  for _ in $(seq 20); do
    told=$(moves --reassignment-json-file "$work/moves.json" --verify)
    echo "$told" | grep -q 'still in progress' || break
    sleep 1
  done
  holds "$told" 'is completed'
  holds "$told" 'Clearing topic-level throttles'
}

moves() { tool org.apache.kafka.tools.reassign.ReassignPartitionsCommand "$@"; }

group_configs() {
  configs --alter --entity-type groups --entity-name "$topic-group" \
    --add-config consumer.session.timeout.ms=50000
  holds "$(configs --describe --entity-type groups --entity-name "$topic-group")" \
    'consumer.session.timeout.ms=50000.*DYNAMIC_GROUP_CONFIG'
}

user_configs() {
  configs --alter --entity-type users --entity-name "$topic-user" \
    --add-config producer_byte_rate=1000000
  holds "$(configs --describe --entity-type users)" "$topic-user.*producer_byte_rate=1000000"
}

# open_transaction: a producer opens a transaction, and is killed.
open_transaction() {
  tool org.apache.kafka.tools.ProducerPerformance --topic "$topic" --num-records 100000 \
    --record-size 10 --throughput 20 --transactional-id "$topic-id" \
    --transaction-duration-ms 600000 --command-property transaction.timeout.ms=800000 \
    >/dev/null &
  for _ in $(seq 20); do
    told=$(transactions list --transactional-id-pattern "$topic-.*")
    if echo "$told" | grep -q Ongoing; then break; fi
  done
  kill $!
  wait $! || true
  holds "$told" "^$topic-id\s.*Ongoing"
}

transactions() {
  java_tool org.apache.kafka.tools.TransactionsCommand --bootstrap-server "$bootstrap" "$@"
}

transactions_listed() {
  open_transaction
  holds "$(transactions list)" "^$topic-id\s+[0-9]+\s+[0-9]+\s+Ongoing"
  ! transactions list --transactional-id-pattern "$topic" | grep -q "$topic" ||
    fail "a pattern that is not that of the whole id finds it"
  ! transactions list --duration-filter 500000 | grep -q "$topic" ||
    fail "the transaction is taken for older than it is"
}

transactions_described() {
  holds "$(transactions describe --transactional-id "$topic-id")" "Ongoing\s+800000\s.*$topic-"
  holds "$(producers)" "^[0-9]+\s+[0-9]+\s+-?[0-9]+\s+[0-9]+\s+[0-9]+\s+[0-9]+"
}

# producers: those of a partition that takes part in the transaction, which is in $partition then.
producers() {
  partition=$(transactions describe --transactional-id "$topic-id" | grep -o "$topic-[0-9]*\s*$" |
    grep -o '[0-9]*\s*$')
  transactions describe-producers --topic "$topic" --partition $partition
}

transactions_hanging() {
  # Its coordinator knows it, so it does not hang, however old it is.
  same "$(transactions find-hanging --topic "$topic" --max-transaction-timeout 0 | wc -l)" 1 \
    "the lines about hanging transactions"
}

transactions_aborted() {
  local start
  producers >"$work/producers"
  start=$(awk 'NR > 1 && $NF ~ /^[0-9]+$/ {print $NF}' "$work/producers")
  transactions abort --topic "$topic" --partition $partition --start-offset "$start"
  holds "$(producers)" '\sNone\s+$'
  transactions forceTerminateTransaction --transactionalId "$topic-id"
  holds "$(transactions list)" "^$topic-id\s.*(Empty|CompleteAbort)"
}

delete() {
  topics --delete --topic "$topic"
  ! topics --list | grep -q "^$topic\$" || fail "the topic is still listed"
}

step "topics, create and list" create
step "topics, describe" describe
step "topics, add partitions" alter
step "configs, alter and describe a topic" alter_configs
step "configs, describe a broker" broker_configs
step "configs, alter and describe a group" group_configs
step "configs, alter and describe a user" user_configs
step "console producer and consumer" console
step "console consumer, one partition" console_partition
step "consumer-groups, list" group_listed
step "consumer-groups, describe" group_described
step "consumer-groups, reset offsets" group_reset
step "consumer-groups, delete" group_deleted
step "console consumer, new group protocol" new_protocol
step "verifiable producer and consumer" verifiable
step "producer and consumer performance" performance
step "get-offsets" offsets
step "delete-records" delete_records
step "broker-api-versions, cluster, log-dirs" cluster
step "metadata-quorum" quorum
step "metadata-quorum, describe the replication" quorum_replication
if [ -n "$data" ]; then
  step "metadata-quorum, remove-controller" remove_controller
  step "metadata-quorum, add-controller" add_controller
fi
step "reassign-partitions with a throttle" reassign
step "transactions, list" transactions_listed
step "transactions, describe and describe-producers" transactions_described
step "transactions, find-hanging" transactions_hanging
step "transactions, abort and forceTerminateTransaction" transactions_aborted
step "topics, delete" delete
exit $failed
