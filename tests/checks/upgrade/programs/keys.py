"""Read and write by key with both clients, and describe a broker's load and indexes."""

import asyncio

from harness import broker, raises, until

from ottla import client
from ottla.client import (
    ABSENT,
    ANY,
    Appended,
    BrokerLoad,
    ClientCost,
    ConflictError,
    KeyIndexStatus,
    KeyRecord,
    NewTopic,
)
from ottla.client.blocking import Admin, Consumer, Keys


def blocking(servers):
    keys = Keys("events", servers, value_type=str)
    keys.start()
    first = keys.append("a", ["one", "two"], if_offset=ABSENT, headers={"by": "ann"})
    assert isinstance(first, Appended) and (first.partition, first.first_offset, first.offset) == (
        0,
        0,
        1,
    )
    last = keys.get("a")
    assert isinstance(last, KeyRecord) and (
        last.topic,
        last.partition,
        last.offset,
        last.value,
    ) == ("events", 0, 1, "two")
    assert last.key and last.headers and last.timestamp_ms and last.incarnation == first.incarnation
    with raises(ConflictError):
        keys.put("a", "late", if_offset=0)
    assert (
        keys.put("a", "three", if_offset=ANY).offset
        == keys.wait("a", after=1, timeout=60).offset
        == 2
    )
    assert [each.value for each in keys.history("a", newest_first=True, limit=2)] == [
        "three",
        "two",
    ]
    keys.append_many([("b", "x"), ("c", "y")], if_offsets={"b": ABSENT})
    assert keys.partition_for("b") == 0 and list(keys.wait_any(["b", "never"], timeout=60)) == ["b"]
    keys.delete("b")
    assert [each and each.value for each in keys.get_many(["b", "c"])] == [None, "y"]
    keys.stop()
    keys.close()
    return first


async def replaced(servers, first):
    async with client.Keys("events", servers, value_type=str) as keys:
        await keys.put("a", "anew")
        with raises(client.TopicReplacedError):
            await keys.put("a", "stale", if_offset=0, incarnation=first.incarnation)


def descriptions(servers, admin):
    described = admin.describe_broker(0)
    (index,) = (
        each.key_index for each in described.log_directories[0].partitions if each.key_index
    )
    assert isinstance(index, KeyIndexStatus) and index.checkpoint_offset <= index.end_offset
    assert index.size_bytes >= 0 and index.failure == described.archive_description_error == ""
    load = until(lambda: admin.describe_broker(0).load)
    assert isinstance(load, BrokerLoad) and load.is_saturated in (True, False)
    assert min(load.busy_share, load.bulk_share, load.cpu_wait_share, load.live_wait_ms) >= 0
    for each in load.clients:
        assert isinstance(each, ClientCost) and each.share >= 0 and each.hosts >= 0
        assert all(isinstance(text, str) for text in (each.client_id, each.principal, each.host))
    with Consumer(
        "events", bootstrap_servers=servers, group_id="g", auto_offset_reset="earliest"
    ) as consumer:
        consumer.getone()
        assert "127.0.0.1" in admin.describe_group("g").members[0].address
        consumer.commit()


if __name__ == "__main__":
    topic = NewTopic("events", 1, 1, {"key.index": "true"})
    with broker() as ready, Admin(ready["grpc"]) as admin:
        admin.create_topics([topic])
        appended = blocking(ready["grpc"])
        descriptions(ready["grpc"], admin)
        admin.delete_topics(["events"])
        admin.create_topics([topic])
        asyncio.run(replaced(ready["grpc"], appended))
    for error in (ConflictError, client.OutcomeUnknownError, client.TopicReplacedError):
        assert error.code >= 1000 and error.name and error.status
        assert not error.retriable and not error.refreshes_metadata
    assert hasattr(client.DeliveryTimeoutError, "may_be_stored")
    print("done")
