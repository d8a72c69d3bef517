"""Use what 0.2.0 added to the asyncio clients: transactions, administration, errors."""

import asyncio
import time

from harness import WITH_RULES, broker, raises

from ottla.client import (
    Admin,
    CompactionProgress,
    ConfigChange,
    ConfigResource,
    ConfigResourceType,
    ConfigSource,
    Consumer,
    ConsumerGroupMetadata,
    KafkaListener,
    KeptTruncation,
    Machine,
    NewTopic,
    Producer,
    ProducerFencedError,
    ReportedLog,
    TopicPartition,
    TransactionAbortableError,
    TransactionAbortedError,
    TransactionDescription,
    TransactionListing,
)
from ottla.client.admin.access import AccessVerdict
from ottla.model import errors
from ottla.model.acls import Acl, AclFilter, Operation, PatternType, Permission, ResourceType
from ottla.model.administration import ChangeKind, RecentChange
from ottla.model.image import QuotaEntity

IN, OUT = TopicPartition("in", 0), TopicPartition("out", 0)


async def until(ask):
    async with asyncio.timeout(60):
        while not (value := await ask()):
            await asyncio.sleep(0.05)
    return value


async def transform(servers, admin):
    """Copy a record exactly once: the first attempt is aborted, the second committed."""
    reading = {"bootstrap_servers": servers, "auto_offset_reset": "earliest"}
    async with (
        Producer(servers, transactional_id="copy", transaction_timeout_ms=50_000) as producer,
        Consumer("in", group_id="copy", isolation_level="read_committed", **reading) as consumer,
    ):
        async with producer.transaction():
            await producer.send("in", b"order", timestamp_ms=1_700_000_000_000)
        for attempt in (b"aborted", b"committed"):
            record = await consumer.getone()
            member = consumer.group_metadata()
            assert isinstance(member, ConsumerGroupMetadata)
            assert member.group_id == "copy" and member.member_id and member.member_epoch > 0
            await producer.begin_transaction()
            with consumer.process_span(record):
                await producer.send_and_wait("out", attempt + b" " + record.value)
            await producer.send_offsets_to_transaction(offsets={IN: 1}, group_id=member)
            if attempt == b"aborted":
                await producer.abort_transaction()
                await consumer.seek_to_committed()
            else:
                await producer.commit_transaction()
    async with Consumer("out", isolation_level="read_committed", **reading) as consumer:
        assert (await consumer.getone()).value == b"committed order"
    assert await admin.times_written(offsets={IN: 0}) == {IN: 1_700_000_000_000}


async def fence(servers, admin):
    with raises((ProducerFencedError, TransactionAbortedError)):
        async with Producer(servers, transactional_id="stuck") as producer:
            await producer.begin_transaction()
            await producer.send_and_wait("out", b"never")
            (listed,) = await admin.list_transactions(states=["Ongoing"], longer_than_ms=0)
            assert listed == TransactionListing("stuck", listed.producer_id, "Ongoing")
            found = await admin.describe_transaction(transactional_id="stuck")
            assert isinstance(found, TransactionDescription)
            assert (found.transactional_id, found.state) == ("stuck", "Ongoing")
            assert (found.producer_id, list(found.partitions)) == (listed.producer_id, [OUT])
            assert found.producer_epoch >= 0 and found.timeout_ms == 60_000
            assert not found.is_hanging(now_ms=found.started_at_ms)
            assert found.is_hanging(found.started_at_ms + 86_400_000)
            await admin.abort_transaction(transactional_id="stuck")
            await producer.commit_transaction()


async def access(admin):
    await admin.set_password(user="ann", password="secret")
    assert await admin.list_users() == {"ann": ["SCRAM-SHA-256", "SCRAM-SHA-512"]}
    rule = Acl(
        resource_type=ResourceType.TOPIC,
        name="o",
        pattern_type=PatternType.PREFIXED,
        principal="User:ann",
        host="*",
        operation=Operation.WRITE,
        permission=Permission.ALLOW,
    )
    await admin.create_acls(acls=[rule])
    matching = AclFilter(name="out", pattern_type=PatternType.MATCH)
    assert await admin.list_acls(which=matching) == [rule]
    assert rule.is_about("out") and matching.matches(rule)
    verdict = await admin.test_access("User:ann", Operation.WRITE, ResourceType.TOPIC, "out")
    assert isinstance(verdict, AccessVerdict)
    assert verdict.is_allowed and verdict.reason and verdict.acl == rule
    verdict = await admin.test_access("User:ann", Operation.READ, ResourceType.GROUP, "g", host="::1")
    assert not verdict.is_allowed
    assert await admin.delete_acls(which=AclFilter(principal="User:ann")) == [rule]
    await admin.delete_user(user="ann")
    assert (await admin.list_users(), await admin.list_acls()) == ({}, [])
    quotas = {
        QuotaEntity(user="ann"): {"max_connections": 9, "controller_mutation_rate": 2.5},
        QuotaEntity(client_id="app"): {"request_percentage": 50},
        QuotaEntity(ip="127.0.0.2"): {"connection_creation_rate": 100},
        QuotaEntity(topic_prefix="logs."): {"producer_byte_rate": 1e6},
    }
    for entity, values in quotas.items():
        await admin.alter_quotas(entity=entity, changes=values)
    assert await admin.list_quotas() == quotas
    for entity, values in quotas.items():
        await admin.alter_quotas(entity, dict.fromkeys(values))
    assert await admin.list_quotas() == {}


async def describe(admin, ready):
    cluster = await admin.describe_cluster()
    assert cluster.metadata_level == cluster.latest_metadata_level >= 2
    assert await admin.raise_metadata_level(level=None, validate_only=True) == cluster.metadata_level
    (address,) = cluster.brokers
    assert address.version == ready["version"] and not address.certificate_ends_at_ms
    found = await admin.describe_broker(0, with_partitions=False)
    assert found.produced_bytes > 0 and found.fetched_bytes > 0
    (listener,) = found.kafka_listeners
    assert isinstance(listener, KafkaListener) and not listener.any_address
    assert f"{listener.host}:{listener.port}" == ready["kafka"]
    assert listener.name == listener.security_protocol == "PLAINTEXT"
    machine = found.machine
    assert isinstance(machine, Machine) and abs(machine.now_ms / 1000 - time.time()) < 60
    assert 0 < machine.open_files <= machine.open_files_max
    assert machine.available_memory_bytes <= machine.memory_bytes
    assert machine.used_swap_bytes <= machine.swap_bytes
    assert all(isinstance(t, str) for t in (machine.machine_id, machine.disk, machine.file_system))
    assert isinstance(machine.disk_growth_bytes_per_hour, int | None)
    (directory,) = found.log_directories
    assert not directory.is_full and not directory.kept_truncations and not directory.partitions
    (voter,) = (await admin.describe_quorum()).nodes
    assert voter.metadata_offset > 0
    changes = await admin.list_recent_changes(broker_id=0)
    made = next(change for change in changes if change.kind is ChangeKind.TOPICS_CREATED)
    assert isinstance(made, RecentChange) and made.at_ms > 0 and made.topics
    assert (made.more_topics, made.key, made.value, made.broker_id) == (0, "", None, -1)
    assert await admin.list_reported_logs() == []
    with raises(errors.OttlaError):
        await admin.elect_leaders([OUT], unclean=True, leader=7)
    group = ConfigResource.group(group_id="copy")
    assert group.type is ConfigResourceType.GROUP
    await admin.alter_configs({group: [ConfigChange("consumer.session.timeout.ms", "50000")]})
    (entry,) = (await admin.describe_configs([group], keys=["consumer.session.timeout.ms"]))[group]
    assert (entry.value, entry.source) == ("50000", ConfigSource.DYNAMIC_GROUP_CONFIG)


async def compact(servers, admin):
    settings = {"cleanup.policy": "compact", "segment.bytes": "1048576"}
    await admin.create_topics([NewTopic("table", 1, 1, settings)])
    async with Producer(servers) as producer:
        for _ in range(6):
            await producer.send_and_wait("table", bytes(400_000), key=b"key")
        with raises(errors.RefusedBatchError):
            await producer.send_and_wait("table", b"no key")

    async def progress():
        hosted = (await admin.describe_broker()).log_directories[0].partitions
        (found,) = (p.compaction for p in hosted if p.topic_partition.topic == "table")
        return found and found.finished_at_ms and found

    found = await until(progress)
    assert isinstance(found, CompactionProgress) and 0 <= found.dirty_ratio <= 1
    assert found.clean_bytes >= 0 and found.cleanable_bytes >= 0


def values_of_faults():
    """Values that only a damaged cluster returns."""
    kept = KeptTruncation(path="/p", partition="out-0", first_offset=1, size_bytes=2)
    assert (kept.path, kept.partition, kept.first_offset, kept.size_bytes) == ("/p", "out-0", 1, 2)
    log = ReportedLog(topic_partition=OUT, broker_id=0, end_offset=2, high_watermark=1, condition="x")
    assert (log.topic_partition, log.end_offset, log.high_watermark) == (OUT, 2, 1)
    assert (ProducerFencedError.code, TransactionAbortableError.code) == (90, 120)
    for kind in (ProducerFencedError, TransactionAbortableError, TransactionAbortedError):
        assert kind.name and kind.status and not kind.retriable and not kind.refreshes_metadata


def members_of_enumerations():
    for kind, first, names in [
        (ResourceType, 1, "ANY TOPIC GROUP CLUSTER TRANSACTIONAL_ID"),
        (PatternType, 1, "ANY MATCH LITERAL PREFIXED"),
        (Permission, 1, "ANY DENY ALLOW"),
        (Operation, 1, "ANY ALL READ WRITE CREATE DELETE ALTER DESCRIBE CLUSTER_ACTION"),
        (Operation, 10, "DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE"),
        (ChangeKind, 0, "UNKNOWN CONTROLLER_ELECTED BROKER_CAME BROKER_WENT BROKER_FORGOTTEN"),
        (ChangeKind, 5, "TOPICS_CREATED TOPICS_DELETED LEADERS_ELECTED LEADERS_LOST"),
        (ChangeKind, 9, "REPLICAS_LOST REPLICAS_RESTORED TOPIC_CONFIG BROKER_CONFIG"),
    ]:
        for number, name in enumerate(names.split(), first):
            assert kind[name].value == number


async def provoke_errors(servers, admin):
    with raises(errors.TransactionalIdNotFoundError):
        await admin.describe_transaction("unknown")
    with raises(errors.InvalidTransactionTimeoutError):
        async with Producer(servers, transactional_id="t", transaction_timeout_ms=10**7) as producer:
            await producer.begin_transaction()
    await admin.set_password("nobody", "secret")
    login = {"username": "nobody", "password": "secret"}
    with raises(errors.TransactionalIdAuthorizationError):
        async with Producer(servers, transactional_id="t", **login) as producer:
            await producer.begin_transaction()
    async with Admin(servers, **login) as limited:
        with raises(errors.GroupAuthorizationError):
            await limited.describe_group("copy")
        with raises(errors.TopicAuthorizationError):
            await limited.describe_topics(["out"])


async def main(ready):
    servers = ready["grpc"]
    async with Admin(servers) as admin, asyncio.timeout(300):
        await admin.create_topics([NewTopic("in", 1, 1), NewTopic("out", 1, 1)])
        await transform(servers, admin)
        await fence(servers, admin)
        await access(admin)
        await describe(admin, ready)
        await compact(servers, admin)
        await provoke_errors(servers, admin)
    values_of_faults()
    members_of_enumerations()


if __name__ == "__main__":
    with broker(WITH_RULES | {"log.cleaner.backoff.ms": "100"}) as line:
        asyncio.run(main(line))
    print("done")
