"""Retention never deletes what a command has just imported, copied or restored."""

import pytest

from ottla.client import TopicPartition
from tests.backup.world import World, now_ms
from tests.cli.script import Script

LONG_AGO_MS = 1_700_000_000_000
WEB = TopicPartition("web", 0)


@pytest.fixture
async def world():
    world = World()
    async with world.stack:
        yield world


@pytest.fixture
async def script(world, capfd):
    """The topic ``web`` has an old record and a new one."""
    cluster = await world.start()
    await cluster.create("web")
    await cluster.write("web", b"old", timestamp_ms=LONG_AGO_MS)
    await cluster.write("web", b"new")
    return Script(cluster, capfd)


@pytest.fixture(params=[pytest.param("produce", marks=pytest.mark.integration), "copy"])
def importing(request, tmp_path):
    """A command that writes a new record and an old one to the topic ``target``."""
    file = tmp_path / "rows.csv"
    file.write_text(f"id,at\n1,{now_ms()}\n2,{LONG_AGO_MS}\n")
    is_copy = request.param == "copy"
    return "topic copy web target" if is_copy else f"produce target {file} --timestamp-field at"


async def test_new_topic_keeps_old_records(script, importing):
    assert "Set retention.ms=-1" in await script.run(importing)

    assert (await script.settings("target"))["retention.ms"] == "-1"
    assert len(await script.cluster.values("target")) == 2


async def test_existing_topic_that_would_delete_old_records_gets_none(script, importing):
    await script.cluster.create("target")

    assert "keeps records for 7 d (retention.ms)" in await script.run(importing, status=1)

    assert await script.settings("target") == {}
    assert await script.cluster.records("target") == []


async def test_copy_does_not_override_a_specified_retention(script):
    printed = await script.run("topic copy web target --config retention.ms=1d", status=1)

    assert "keeps records for 1 d" in printed


@pytest.mark.integration
async def test_file_that_exceeds_the_size_of_an_existing_topic_is_not_sent(script, tmp_path):
    await script.cluster.create("small", retention_bytes="1000")
    (file := tmp_path / "lines").write_text("a line\n" * 20_000)

    assert "(retention.bytes)" in await script.run(f"produce small {file}", status=1)

    assert await script.cluster.records("small") == []


@pytest.fixture
async def backups(script, tmp_path):
    await script.cluster.create("recent")
    await script.cluster.write("recent", b"new")
    await script.admin.alter_group_offsets("billing", {WEB: 1})
    await script.run(f"backup create {tmp_path}/backups")
    return tmp_path / "backups"


async def test_restored_topic_keeps_old_records_and_has_its_offsets(script, backups):
    await script.admin.delete_topics(["web"])

    await script.run(f"restore {backups} --topic web")

    assert await script.settings("web") == {"retention.ms": "-1"}
    assert (await script.admin.group_offsets("billing"))[WEB].offset == 1


@pytest.mark.parametrize("option", ["--as copy", "--no-offsets"])
async def test_offsets_are_left_out_under_another_name_or_on_request(script, backups, option):
    await script.admin.alter_group_offsets("billing", {TopicPartition("recent", 0): 1})
    await script.admin.delete_topics(["web"])

    await script.run(f"restore {backups} --topic web {option}")

    assert {each.topic for each in await script.admin.group_offsets("billing")} == {"recent"}


async def test_specified_retention_that_deletes_restored_records_needs_a_yes(script, backups):
    printed = await script.stopped(f"restore {backups} --topic web --as a --config retention.ms=1d")

    assert "older than retention.ms" in printed


async def test_restored_cluster_lifts_only_the_retention_that_would_delete(
    script, backups, tmp_path
):
    printed = await script.run(f"restore {backups} --data {tmp_path}/new")

    assert "would have deleted restored records: web." in printed
