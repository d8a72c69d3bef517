"""Retention never deletes what a command has just imported, copied or restored."""

import pytest

from ottla.client import TopicPartition
from tests.cli.script import Script
from tests.tools.backup.world import World, now_ms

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


async def test_old_records_are_imported_without_a_change_of_the_retention(script, importing):
    await script.cluster.create("target")

    await script.run(importing)

    assert "retention.ms" not in await script.settings("target")
    assert len(await script.cluster.values("target")) == 2


@pytest.mark.extended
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

    assert "retention.ms" not in await script.settings("web")
    assert (await script.admin.group_offsets("billing"))[WEB].offset == 1


@pytest.mark.extended
@pytest.mark.parametrize("option", ["--as copy", "--no-offsets"])
async def test_offsets_are_left_out_under_another_name_or_on_request(script, backups, option):
    await script.admin.alter_group_offsets("billing", {TopicPartition("recent", 0): 1})
    await script.admin.delete_topics(["web"])

    await script.run(f"restore {backups} --topic web {option}")

    assert {each.topic for each in await script.admin.group_offsets("billing")} == {"recent"}
