"""The state that 0.2.0 added: transactions, compaction, users, rules, quotas, group settings.

Every call of :func:`write` is a *round*, with a number of its own. A round writes to partition 0 of
the topic ``ledger-ROUND`` in five transactions, each with one record and with an offset for the
group of its own name: ``first`` is committed, ``undone`` aborted, ``second`` committed, and
``late`` and ``abandoned`` stay open.
"""

import asyncio
import threading
from itertools import count
from typing import Any

from reading import read_records

from ottla.client import (
    Admin,
    ConfigChange,
    ConfigResource,
    NewTopic,
    Producer,
    TopicPartition,
)
from ottla.model.acls import Acl, Operation, PatternType, Permission, ResourceType
from ottla.model.image import QuotaEntity

LONGEST_TIMEOUT_MS = 86_400_000
"""Data can wait for longer than the default maximum, 15 minutes, until a test opens it."""
COMPACTED = {"cleanup.policy": "compact", "segment.bytes": "1048576"}
LARGE_BYTES = 9 << 20
GROUP = ConfigResource.group("grpc")


async def write(servers: str, kafka: str, brokers: int, round_: int) -> None:
    async with Admin(servers) as admin:
        # A later round finds the last broker draining.
        replicas = max(1, brokers - 1) if round_ else brokers
        await admin.create_topics([NewTopic(f"ledger-{round_}", 1, replicas)])
        if not round_:
            large = NewTopic("large", 1, brokers, {"max.message.bytes": str(2 * LARGE_BYTES)})
            await admin.create_topics([NewTopic("compacted", 1, brokers, COMPACTED), large])
            async with Producer(servers, max_request_size=2 * LARGE_BYTES) as producer:
                await producer.send_and_wait("large", b"L" * LARGE_BYTES)
        await asyncio.gather(
            asyncio.to_thread(transact, kafka, round_),
            compact(servers, admin, brokers, round_),
            set_access(admin, round_),
        )


def transact(kafka: str, round_: int) -> None:
    """Use Kafka's client, which leaves a transaction open when its program ends."""
    import confluent_kafka  # noqa: PLC0415 -- only the writer needs it

    topic = f"ledger-{round_}"
    for name in ("first", "undone", "second", "late", "abandoned"):
        common = {"bootstrap.servers": kafka}
        producer = confluent_kafka.Producer(
            common
            | {"transactional.id": f"{name}-{round_}", "transaction.timeout.ms": LONGEST_TIMEOUT_MS}
        )
        group = confluent_kafka.Consumer(common | {"group.id": f"{name}-{round_}"})
        producer.list_topics(topic, 60)
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce(topic, name.encode(), partition=0)
        offsets = [confluent_kafka.TopicPartition(topic, 0, 1)]
        producer.send_offsets_to_transaction(offsets, group.consumer_group_metadata(), 60)
        assert producer.flush(60) == 0
        if name in {"first", "second"}:
            producer.commit_transaction(60)
        elif name == "undone":
            producer.abort_transaction(60)
        group.close()


async def compact(servers: str, admin: Admin, brokers: int, round_: int) -> None:
    """Overwrite and delete keys, and wait until every replica has been compacted.

    The segment to compact is small. After reading 1 MiB on a busy machine, 0.2.0 and 0.3.0 may
    replace their compaction process, fail to, and retry only after ten minutes.
    """
    async with Producer(servers) as producer:
        await producer.send("compacted", b"once", key=b"kept-%d" % round_)
        await producer.send("compacted", b"doomed", key=b"deleted-%d" % round_)
        await producer.send("compacted", None, key=b"deleted-%d" % round_)
        for number in range(15):
            await producer.send("compacted", b"%08d" % number * 2048, key=b"k%d" % (number % 5))
        await producer.flush()
        await producer.send_and_wait("compacted", b"R" * 900_000, key=b"rolls the segment")
    async with asyncio.timeout(60):
        for broker in range(brokers):
            while not is_compacted(await admin.describe_broker(broker)):  # noqa: ASYNC110
                await asyncio.sleep(0.05)


def is_compacted(broker: Any) -> bool:
    return any(
        each.compaction and each.compaction.finished_at_ms
        for directory in broker.log_directories
        for each in directory.partitions
        if each.topic_partition.topic == "compacted"
    )


async def set_access(admin: Admin, round_: int) -> None:
    """Set users, rules, quotas and group settings; change and remove some again."""
    user, topic = f"user-{round_}", f"ledger-{round_}"
    await admin.set_password(user, "replaced")
    await admin.set_password(user, "secret")
    await admin.set_password("removed", "secret")
    await admin.delete_user("removed")
    principal = f"User:{user}"
    rules = [
        (ResourceType.TOPIC, "codec-", PatternType.PREFIXED, "*", Operation.ALL, Permission.ALLOW),
        (ResourceType.TOPIC, "codec-lz4", PatternType.LITERAL, "*", Operation.ALL, Permission.DENY),
        (ResourceType.GROUP, topic, PatternType.LITERAL, "::1", Operation.READ, Permission.ALLOW),
    ]
    await admin.create_acls([Acl(*rule[:3], principal, *rule[3:]) for rule in rules])
    await admin.alter_quotas(QuotaEntity(ip="127.0.0.1"), {"connection_creation_rate": 1e6})
    await admin.alter_quotas(QuotaEntity(topic_prefix=topic), {"consumer_byte_rate": 1e9})
    await admin.alter_quotas(
        QuotaEntity(user=user),
        {"request_percentage": 99.5, "controller_mutation_rate": 1e3, "max_connections": 500},
    )
    change = ConfigChange("consumer.session.timeout.ms", str(50_000 + round_))
    await admin.alter_configs({GROUP: [change]})


async def read(servers: str) -> dict[str, Any]:
    async with Admin(servers) as admin:
        topics = await admin.describe_topics()
        transactions = [
            await admin.describe_transaction(each.transactional_id)
            for each in await admin.list_transactions()
        ]
        state = {
            "transactions": {each.transactional_id: describe(each) for each in transactions},
            "users": await admin.list_users(),
            "rules": sorted(await admin.list_acls()),
            "all quotas": sorted(
                ([*e, q] for e, q in (await admin.list_quotas()).items()), key=str
            ),
            "group settings": {
                entry.key: entry.value
                for entry in (await admin.describe_configs([GROUP]))[GROUP]
                if entry.source.name.startswith("DYNAMIC")
            },
        }
    ledgers = [topic for topic in topics if topic.name.startswith("ledger-")]
    state["committed"] = await read_records(servers, ledgers, isolation_level="read_committed")
    (records,) = (
        await read_records(servers, [t for t in topics if t.name == "compacted"])
    ).values()
    # Compaction may go on at any time; it never changes the last record of a key.
    state["compacted"] = {
        "last of each key": {record[2]: record for record in records},
        "has gaps": len(records) <= records[-1][0],
    }
    return state


def describe(transaction: Any) -> dict[str, Any]:
    return {
        "state": transaction.state,
        "producer": [transaction.producer_id, transaction.producer_epoch],
        "timeout": transaction.timeout_ms,
        "partitions": sorted(map(str, transaction.partitions)),
    }


async def load(servers: str, name: str, stop: threading.Event, replicas: int) -> dict[str, Any]:
    """Commit even numbers and abort odd ones, each on two partitions and with an offset."""
    topic = f"{name}-transactions"
    place, committed = TopicPartition(topic, 0), []
    async with Admin(servers) as admin:
        await admin.create_topics([NewTopic(topic, 2, replicas)])
        async with Producer(servers, transactional_id=topic) as producer:
            for number in count():
                await producer.begin_transaction()
                for partition in range(2):
                    await producer.send(topic, b"%d" % number, partition=partition)
                await producer.send_offsets_to_transaction({place: number}, topic)
                await asyncio.sleep(0.2)  # so that most restarts meet an open transaction
                if number % 2:
                    await producer.abort_transaction()
                    continue
                await producer.commit_transaction()
                committed.append(number)
                if stop.is_set():
                    break
            # The next transaction gets its first record in only after the markers of the last.
            await producer.begin_transaction()
            await producer.send_and_wait(topic, b"-1", partition=0)
            await producer.abort_transaction()
        described = await admin.describe_topics([topic])
        offset = (await admin.group_offsets(topic))[place].offset
    records = await read_records(servers, described, isolation_level="read_committed")
    read = [[int(bytes.fromhex(record[3])) for record in each] for each in records.values()]
    if read == [committed] * 2 and offset == committed[-1] > 0:
        return {}
    return {"committed": committed, "read": read, "offset": offset}
