"""A command that deletes something or ends a guarantee stops a script, and no other does."""

import pytest

from ottla.client import TopicPartition
from ottla.model.errors import InvalidPartitionsError
from tests.cli.script import Script
from tests.tools.backup.world import World, now_ms

DAY_MS = 86_400_000
WEB = TopicPartition("web", 0)


@pytest.fixture
async def script(capfd):
    """The topic ``web`` has two records of three days ago and a new one. ``idle`` has none."""
    world = World()
    async with world.stack:
        cluster = await world.start(log_retention_ms=str(5 * DAY_MS))
        await cluster.create("web")
        await cluster.create("idle")
        await cluster.write("web", b"a", b"b", key=b"k", timestamp_ms=now_ms() - 3 * DAY_MS)
        await cluster.write("web", b"c", key=b"k")
        yield Script(cluster, capfd)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("command", "stake"),
    [
        ("topic delete idle web", "deletes 3 records"),
        ("topic alter web --config retention.ms=7", "(7 ms) permanently deletes 3 records of"),
        ("topic alter web --config retention.ms=2d", "deletes 2 records of topic web"),
        ("topic alter web --config retention.bytes=1", "deletes about 3 records of topic web"),
        ("topic alter web --config cleanup.policy=compact", "compacting 3 records of topic web"),
        ("topic alter web --config write.caching=true", "a power failure can lose"),
        (
            "topic alter web --config key.index=true --config key.ttl.ms=1d",
            "key.ttl.ms=86400000 (1 d) permanently deletes 2 records",
        ),
        ("topic alter web --partitions 2", "has keys in its 3 records"),
        ("cluster config set log.retention.ms=7", "deletes 3 records of topic web within"),
        ("cluster config set log.retention.ms=2d --broker 0", "deletes 2 records of topic web"),
        ("cluster config set log.retention.bytes=1", "about 3 records of topic web"),
        ("cluster config set log.cleanup.policy=compact", "compacting 3 records of topic web"),
    ],
)
async def test_change_of_a_topic_with_records_needs_a_yes(script, command, stake):
    assert stake in await script.stopped(command)
    assert await script.settings("web") == {"key.schema.id": "0"}  # learned from its records
    assert await script.settings("idle") == {}

    assert stake in await script.run(f"{command} --yes")


async def test_nothing_is_asked_if_nothing_is_at_stake(script):
    await script.run("queue create mail")
    await script.cluster.create("keyless")
    await script.cluster.write("keyless", b"a")

    for command in (
        "topic alter idle --config retention.ms=7 --config cleanup.policy=compact --partitions 2",
        "topic delete idle",
        "topic alter keyless --partitions 2",
        "topic alter web --config retention.ms=4d --config retention.bytes=1GB",
        "cluster config set log.retention.ms=1h",
        "cluster config unset log.retention.ms",
        "group alter unused --config resume.at.log.start=false",
        "queue alter mail --config share.retention.keep.unfinished=false",
        "queue purge mail",
        "queue delete mail",
    ):
        assert "warning" not in await script.run(command)


@pytest.mark.parametrize(
    ("setting", "removal"),
    [
        (
            "topic alter web --config retention.ms=30d",
            "topic alter web --delete-config retention.ms",
        ),
        ("cluster config set log.retention.ms=30d", "cluster config unset log.retention.ms"),
        (
            "cluster config set log.retention.ms=30d --broker 0",
            "cluster config unset log.retention.ms --broker 0",
        ),
    ],
)
async def test_removing_a_setting_is_judged_by_the_brokers_file(script, setting, removal):
    await script.run(setting)
    await script.run("topic empty web --yes")
    await script.cluster.write("web", b"old", timestamp_ms=now_ms() - 6 * DAY_MS)

    assert "(5 d) permanently deletes 1 record of topic web" in await script.stopped(removal)


@pytest.mark.extended
async def test_default_of_all_brokers_spares_a_broker_with_its_own(script):
    await script.run("cluster config set log.retention.ms=30d --broker 0")

    await script.run("cluster config set log.retention.ms=7")


async def test_records_that_were_kept_forever_need_a_yes_to_expire(script):
    await script.run("topic alter web --config retention.ms=-1")

    printed = await script.stopped("topic alter web --config retention.ms=30d")

    assert "lets 3 records of topic web expire" in printed


@pytest.mark.extended
@pytest.mark.parametrize(
    "command",
    [
        "topic create new --config min.insync.replicas=9",
        "topic alter web --config min.insync.replicas=9 --yes",
        "cluster config set min.insync.replicas=9 --yes",
    ],
)
async def test_more_in_sync_replicas_than_there_are_is_rejected(script, command):
    assert "min.insync.replicas cannot be 9" in await script.run(command, status=1)


async def test_brokers_add_no_partitions_to_a_compacted_topic_with_records(script):
    await script.run("cluster config set log.cleanup.policy=compact --yes")

    with pytest.raises(InvalidPartitionsError, match="is compacted and has records"):
        await script.admin.create_partitions({"web": 2})
    await script.admin.create_partitions({"idle": 2})


@pytest.mark.parametrize(
    ("command", "stake"),
    [
        ("group delete billing", "1 committed offset in topic web, with 2 unread records"),
        ("group delete-offsets billing --topic web", "with 2 unread records"),
        ("group alter billing --config resume.at.log.start=false", "group billing may skip"),
        ("cluster config set group.resume.at.log.start=false", "group billing may skip"),
    ],
)
async def test_change_of_a_group_with_offsets_needs_a_yes(script, command, stake):
    await script.admin.alter_group_offsets("billing", {WEB: 1})

    assert stake in await script.stopped(command)
    assert WEB in await script.admin.group_offsets("billing")

    await script.run(f"{command} --yes")


@pytest.mark.parametrize(
    ("command", "stake"),
    [
        ("queue cancel mail mail:0:0 mail:0:7", "1 job of queue mail will never run: mail:0:0"),
        ("queue purge mail", "the 2 waiting"),
        ("queue delete mail", "topic mail will be deleted, with 2 records"),
        ("queue alter mail --config share.retention.keep.unfinished=false", "2 unfinished jobs"),
        ("group alter mail --config errors.deadletterqueue.topic.name=", "a job is dropped"),
        ("topic alter mail --config retention.ms=7", "except for the unfinished jobs of queue"),
    ],
)
async def test_change_of_a_queue_with_jobs_needs_a_yes(script, command, stake):
    await script.run("queue create mail --partitions 1")
    await script.cluster.write("mail", b"a", b"b")

    assert stake in await script.stopped(command)
    assert (await script.admin.describe_queue("mail")).waiting == 2


async def test_stake_of_reprocessing_names_a_time_after_the_year_9999(script):
    await script.admin.alter_group_offsets("billing", {WEB: 1})

    printed = await script.stopped(f"group reprocess billing --from-timestamp {2**63 - 1}")

    assert f"the results from {2**63 - 1} ms on" in printed


@pytest.mark.extended
async def test_open_transaction_needs_a_yes_to_be_aborted(script):
    producer = await script.cluster.producer(transactional_id="pay")
    await producer.begin_transaction()
    await producer.send_and_wait("web", b"d")

    assert "1 partition (web-0)" in await script.stopped("transaction abort pay")

    await producer.commit_transaction()


@pytest.mark.extended
async def test_default_that_may_delete_from_a_hidden_topic_needs_a_yes(capfd):
    world = World()
    async with world.stack:
        cluster = await world.start(authorizer_enable="true", allow_everyone_if_no_acl_found="true")
        await cluster.create("secret")
        await cluster.write("secret", b"a")
        script = Script(cluster, capfd)
        await script.run("acl add nobody read --topic secret --force")

        await script.run("cluster config set log.retention.ms=30d")
        printed = await script.stopped("cluster config set log.retention.ms=7")

    assert "cannot check whether this change deletes records of secret" in printed
