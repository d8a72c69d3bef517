"""A copy follows the start of its source, even past records that were never copied."""

import json

import pytest

from ottla.client.admin.lags import lag_of_group
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.errors import RequestTimedOutError
from ottla.model.ids import TopicPartition
from ottla.tools.mirror.following import DELETED_UNCOPIED
from ottla.tools.mirror.target import Target
from tests.support.polling import until

WEB = TopicPartition("web", 0)


async def overtaken(move, policy="delete", start=4):
    """Copy offsets 0 and 1. The source then gets 2, 3 to 5 and 6, and deletes some."""
    log = move.old.create("web", cleanup_policy=policy)
    log.write(b"a", b"b", key=b"k")
    await move.copy("web")
    log.write(b"c", key=b"k")
    log.write(b"d", b"e", b"f", key=b"k")
    log.write(b"g", key=b"k")
    log.start = start
    return log


@pytest.mark.extended
@pytest.mark.parametrize("policy", ["delete", "compact"])
@pytest.mark.parametrize("start", [3, 4, 7], ids=["between batches", "within a batch", "emptied"])
async def test_promoted_copy_has_the_records_that_the_source_has(move, policy, start):
    log = await overtaken(move, policy, start)

    outcome = await move.promote()

    assert (outcome.blockers, outcome.losses) == ([], [])
    assert await move.target.bounds([WEB]) == {WEB: range(start, 7)}
    assert await move.records("web") == log.committed()
    assert f"web: {DELETED_UNCOPIED}" in move.warnings


async def test_only_a_group_that_needed_the_deleted_records_has_missed_them(move):
    await overtaken(move)
    await move.new.admin.alter_group_offsets("moved", {WEB: 2})
    move.old.commit("streams", "web", 4)

    await move.promote()

    assert (await lag_of_group(move.new.admin, "moved")).missed == {WEB: 2}
    assert (await lag_of_group(move.new.admin, "streams")).missed == {}


@pytest.mark.extended
async def test_running_mirror_continues_after_a_deletion(move):
    (log := move.old.create("web")).write(b"a")
    async with move.mirror():
        await move.caught_up("web")
        log.write(b"b")
        log.write(b"c")
        log.start = 2
        await move.caught_up("web")

    assert await move.records("web") == [(2, b"c")]


@pytest.mark.extended
@pytest.mark.parametrize("is_interrupted", [False, True])
async def test_start_moves_before_a_later_record_is_appended(move, is_interrupted):
    await overtaken(move, start=3)
    starts, failures = [], [RequestTimedOutError("no response")] * is_interrupted

    class Watched(Target):
        async def send(self, append):
            if append.records:
                starts.append((await self.bounds([WEB]))[WEB].start)
            end = await super().send(append)
            if end == 3 and failures:
                raise failures.pop()
            return end

    move.target = Watched(move.new.admin)
    await move.copy("web")

    assert (starts, failures) == ([3], [])


@pytest.mark.extended
async def test_copy_that_an_earlier_release_stopped_for_a_deletion_continues(move):
    log = await overtaken(move, start=3)
    copy = (await move.copies())["web"]
    stored = {**json.loads(copy.origin.text), "stops": {"expired": [0]}}
    changes = [
        ConfigChange("mirror.source.id", json.dumps(stored)),
        ConfigChange("mirror.revision", str(copy.revision + 1)),
    ]
    await move.new.admin.alter_configs({ConfigResource.topic("web"): changes})

    await move.copy("web")

    assert await move.records("web") == log.committed()


@pytest.mark.extended
@pytest.mark.parametrize(
    "first", [2**30 + 1, 2**31, 2**32 + 5, pytest.param(2**40, marks=pytest.mark.slow)]
)
async def test_large_first_offset_is_reached_although_the_copying_is_interrupted(move, first):
    log = move.old.create("web")
    log.start = log.end = first
    log.write(b"a")
    failures = [RequestTimedOutError("no response")]

    class Interrupted(Target):
        async def send(self, append):
            end = await super().send(append)
            if end and failures:
                raise failures.pop()
            return end

    async def starts_there():
        return await move.target.bounds([WEB]) == {WEB: range(first, first + 1)}

    move.target = Interrupted(move.new.admin)
    async with move.mirror():
        await until(starts_there, lambda: move.warnings, timeout_s=50)

    assert await move.records("web") == [(first, b"a")]
    assert (failures, move.warnings) == ([], [])
