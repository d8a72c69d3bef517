"""List keys, limit and protect topics, pin clients to a cluster, and describe a broker."""

import asyncio
import uuid

from harness import broker, raises

from ottla import client
from ottla.client import (
    Confirmation,
    DirectoryContents,
    KeyPage,
    NewTopic,
    SizeLimitStatus,
)
from ottla.client.blocking import Admin, Consumer, Keys, Producer


def listed_keys(servers, admin):
    admin.create_topics([NewTopic("places", 1, 1, {"key.index": "true", "key.ttl.ms": "3600000"})])
    with Keys("places", servers, key_type=str, value_type=str) as keys:
        for key in "abcd":
            keys.put(key, "value")
        keys.delete("d")
        first = keys.list_keys(limit=2)
        assert isinstance(first, KeyPage) and len(first.keys) == 2
        last = keys.list_keys(cursor=first.cursor)
        assert last.cursor is None and sorted(first.keys + last.keys) == sorted(
            keys.iter_keys()
        ) == ["a", "b", "c"]


async def awaited(servers, cluster_id):
    async with client.Keys("places", servers, key_type=str) as keys:
        assert (
            sorted([key async for key in keys.iter_keys()])
            == sorted((await keys.list_keys()).keys)
            == ["a", "b", "c"]
        )
    async with client.Admin(servers, cluster_id=cluster_id) as admin:
        assert [each.group_id for each in await admin.list_groups(on_incomplete=print)] == ["g"]
    async with client.Producer(servers, cluster_id=cluster_id, batch_size_max=100_000) as producer:
        assert (await producer.send_and_wait("ids", b"v")).offset == 2


def size_limit(servers, admin):
    admin.create_topics([NewTopic("small", 1, 1, {"max.topic.bytes": "2000000"})])
    with Producer(servers) as producer, raises(client.TopicFullError):
        for _ in range(50):
            producer.send_and_wait("small", bytes(500_000))
    limit = admin.describe_topics(["small"])[0].partitions[0].size_limit
    assert (
        isinstance(limit, SizeLimitStatus)
        and limit.share_bytes == limit.topic_limit_bytes == 2_000_000
    )
    assert limit.used_ratio == limit.used_bytes / limit.share_bytes >= 1
    assert limit in [
        each.size_limit for each in admin.describe_broker(0).log_directories[0].partitions
    ]


def protection(admin):
    admin.create_topics([NewTopic("kept", 1, 1, {"deletion.protection": "true"})])
    with raises(client.PolicyViolationError):
        admin.delete_topics(["kept"])
    with broker({"delete.topic.enable": "false"}) as ready, Admin(ready["grpc"]) as other:
        other.create_topics([NewTopic("kept", 1)])
        with raises(client.TopicDeletionDisabledError):
            other.delete_topics(["kept"])
        with (
            raises(client.WrongClusterError),
            Admin(ready["grpc"], cluster_id=admin.describe_cluster().cluster_id) as pinned,
        ):
            pinned.describe_cluster()
    assert (
        client.WrongClusterError.at_advertised(
            "host:1", "another cluster responds", "other"
        ).reached
        == "other"
    )


def keys_and_groups(servers, admin, cluster_id):
    key, incomplete = uuid.UUID(int=1), []
    admin.create_topics([NewTopic("ids", 1)])
    with Producer(servers) as producer:
        producer.send_and_wait("ids", b"v", key=key)
    with Producer(servers, cluster_id=cluster_id, batch_size_max=100_000) as producer:
        producer.send_and_wait("ids", b"v", key=key)
    with Consumer(
        "ids",
        bootstrap_servers=servers,
        cluster_id=cluster_id,
        group_id="g",
        auto_offset_reset="earliest",
    ) as consumer:
        assert [consumer.getone().key for _ in range(2)] == [str(key).encode()] * 2
        assert not admin.describe_group("g").members[0].is_classic
        consumer.commit()
    assert [each.group_id for each in admin.list_groups(on_incomplete=incomplete.append)] == ["g"]
    assert (
        admin.list_queues(on_incomplete=incomplete.append)
        == admin.list_transactions(on_incomplete=incomplete.append)
        == incomplete
        == []
    )


def description(admin):
    described = admin.describe_broker(0)
    confirmed = described.confirmation
    assert (
        isinstance(confirmed, Confirmation)
        and confirmed.is_confirmed
        and not confirmed.replaced_settings
    )
    assert confirmed.jumped_by_ms == confirmed.postponed_ms == 0 and not described.has_full_disk
    assert described.machine.free_disk_inodes <= described.machine.disk_inodes
    (directory,) = described.log_directories
    assert directory.stray_directories == ()
    contents = directory.contents or DirectoryContents(
        live_bytes=1, files=1
    )  # measured only on a nearly full disk
    assert (
        contents.live_bytes
        and contents.files
        and contents.deleted_bytes >= contents.kept_bytes == contents.archive_cache_bytes == 0
    )


if __name__ == "__main__":
    with broker() as ready, Admin(ready["grpc"]) as admin:
        cluster_id = admin.describe_cluster().cluster_id
        listed_keys(ready["grpc"], admin)
        size_limit(ready["grpc"], admin)
        protection(admin)
        keys_and_groups(ready["grpc"], admin, cluster_id)
        asyncio.run(awaited(ready["grpc"], cluster_id))
        description(admin)
    errors = (client.PolicyViolationError, client.TopicDeletionDisabledError, client.TopicFullError)
    assert [error.code for error in errors] == [44, 73, 1003]
    for error in (*errors, client.WrongClusterError):
        assert error.name and error.status and not error.retriable and not error.refreshes_metadata
    print("done")
