"""A mirror keeps its copies equal to the source, and stops where the source does not continue."""

import asyncio
import re

import pytest

from ottla.model.administration import ConfigResource
from ottla.model.errors import OttlaError, RequestTimedOutError
from ottla.model.ids import TopicPartition
from ottla.model.limits import MIB
from ottla.tools.mirror.copier import FETCH_BYTES_MAX
from ottla.tools.mirror.group_status import GroupState
from ottla.tools.mirror.groups import OffsetCopier
from ottla.tools.mirror.origin import Stop
from ottla.tools.mirror.settings import Selection
from tests.support.polling import until
from tests.tools.mirror.fake_source import FakeSource

WEB = TopicPartition("web", 0)


async def test_two_mirrors_copy_each_record_once(move):
    log = move.old.create("web")
    async with move.mirror(), move.mirror():
        for number in range(30):
            log.write(b"%d" % number, producer=1)
            log.end_transaction(1, aborted=number % 3 == 0)
            await asyncio.sleep(0.001)
        await move.caught_up("web")

    assert await move.records("web") == log.committed()


@pytest.mark.extended
async def test_new_topics_and_partitions_are_followed(move):
    move.old.create("web").write(b"a")
    move.old.create("unselected")
    async with move.mirror(Selection([re.compile("web.*")])) as mirror:
        await move.caught_up("web")
        move.old.logs["web"].append(move.old.create("web2", retention_ms="-1"))
        move.old.logs["web"][1].write(b"b")
        mirror.follower.has_failure.set()
        await move.caught_up("web", "web2")

    assert await move.new.admin.list_topics() == ["web", "web2"]
    assert await move.records("web", 1) == [(0, b"b")]


@pytest.mark.extended
async def test_changed_setting_is_copied(move):
    move.old.create("web", retention_ms="-1").write(b"a")
    await move.copy("web")
    move.old.configs["web"]["retention.ms"] = "9999999999999"
    move.old.logs["web"][0].write(b"b")

    await move.copy("web")

    (entries,) = (await move.new.admin.describe_configs([ConfigResource.topic("web")])).values()
    assert {each.key: each.value for each in entries}["retention.ms"] == "9999999999999"


async def test_copying_continues_after_an_outage_and_a_clean_election(move):
    (log := move.old.create("web")).write(b"a")
    async with move.mirror():
        await move.caught_up("web")
        move.old.is_down = True
        await move.warned("the source is down")
        log.write(b"b")
        log.elect()
        log.write(b"c")
        move.old.is_down = False
        await move.caught_up("web")

    assert await move.records("web") == log.committed()
    assert (await move.status("web")).copy.origin.epochs == (1,)


def truncate(old):
    old.logs["web"][0].elect(truncated_to=1)


def recreate(old):
    old.create("web").write(b"x")


@pytest.mark.parametrize("is_running", [False, True])
@pytest.mark.parametrize(
    ("mishap", "stop"), [(truncate, Stop.DIVERGED), (recreate, Stop.RECREATED)]
)
async def test_partition_is_stopped_durably_and_the_others_continue(move, mishap, stop, is_running):
    other, log = move.old.create("other"), move.old.create("web")
    log.write(b"a")
    log.write(b"b")

    def happen():
        mishap(move.old)
        for each in (*move.old.logs["web"] * 3, other):
            each.write(b"later")

    if not is_running:
        await move.copy("web")
        happen()
    async with move.mirror():
        if is_running:
            await move.caught_up("web")
            happen()
        await move.warned(stop.text)
        await move.caught_up("other")

    move.old.is_down = True
    assert (await move.status("web")).blockers()[0] == f"web-0: {stop.text}"
    assert await move.records("web") == [(0, b"a"), (1, b"b")]


@pytest.mark.extended
async def test_existing_topic_is_never_written(move):
    await move.new.create("web")
    move.old.create("web").write(b"a")

    async with move.mirror():
        await move.warned("already existed")

    assert await move.records("web") == []


@pytest.mark.extended
async def test_copy_of_another_cluster_is_never_written(move):
    move.old.create("web").write(b"a")
    await move.copy("web")
    move.old.cluster_id = "another"
    move.old.logs["web"][0].write(b"b")

    async with move.mirror():
        await move.warned("a copy of another cluster")

    assert await move.records("web") == [(0, b"a")]


@pytest.mark.extended
async def test_fetching_pauses_while_the_copy_accepts_nothing(move):
    log, is_open, send = move.old.create("web"), asyncio.Event(), move.target.send
    for _ in range(30):
        log.write(bytes(MIB))

    class Stalled(type(move.target)):
        async def send(self, append):
            if append.records:
                await is_open.wait()
            return await send(append)

    move.target = Stalled(move.new.admin)
    async with move.mirror():
        await until(lambda: move.old.fetched_bytes > FETCH_BYTES_MAX)
        await move.status("web")  # time for more fetches
        assert move.old.fetched_bytes <= 2 * FETCH_BYTES_MAX
        is_open.set()
        await move.caught_up("web")


@pytest.mark.parametrize(("lasts_ms", "is_stated"), [("0", True), ("3600000", False)])
async def test_missed_tombstones_are_stated_before_the_copy_goes_on(move, lasts_ms, is_stated):
    log = move.old.create("web", cleanup_policy="compact", delete_retention_ms=lasts_ms)
    log.write(b"a", key=b"k")
    await move.copy("web")
    log.write(None, key=b"k")
    log.write(b"b", key=b"other")
    del log.batches[:2]

    await move.copy("web")

    assert (await move.status("web")).copy.origin.may_lack_tombstones == is_stated


@pytest.mark.extended
async def test_copy_waits_while_its_warning_about_tombstones_cannot_be_stored(move):
    log = move.old.create("web", cleanup_policy="compact", delete_retention_ms="0")
    log.write(b"a", key=b"k")
    await move.copy("web")
    log.write(None, key=b"k")
    log.write(b"b", key=b"other")
    del log.batches[:2]

    class WithoutController(type(move.target)):
        failures = 0

        async def save(self, copy, settings):
            if self.failures < 2 and copy.origin.may_lack_tombstones:
                self.failures += 1
                copied.append(await move.records("web"))
                raise RequestTimedOutError("there is no controller")
            return await super().save(copy, settings)

    copied, move.target = [], WithoutController(move.new.admin)
    await move.copy("web")

    assert copied == [[(0, b"a")]] * 2
    assert (await move.status("web")).copy.origin.may_lack_tombstones


# --- Groups ---


async def copy_offsets(move):
    copier = OffsetCopier(move.old, move.target, move.warnings.append, fresh_s=None)
    await copier.copy(await move.copies())


@pytest.mark.extended
async def test_offset_is_copied_up_to_the_end_of_the_copy(move):
    (log := move.old.create("web")).write(b"a")
    await move.copy("web")
    log.write(b"b")
    move.old.commit("billing", "web", 2, "note")

    await copy_offsets(move)
    assert await move.committed("billing") == {"web": 1}
    assert (await move.status("web")).groups["billing"].state is GroupState.BEHIND

    await move.copy("web")
    await copy_offsets(move)
    assert (await move.new.admin.group_offsets("billing"))[WEB].metadata == "note"
    assert (await move.status("web")).groups["billing"].state is GroupState.READY


async def test_group_that_has_moved_keeps_its_offset(move):
    move.old.create("web").write(b"a", b"b", b"c")
    await move.copy("web")
    move.old.commit("billing", "web", 1)
    await copy_offsets(move)
    await move.new.admin.alter_group_offsets("billing", {WEB: 2})

    await copy_offsets(move)

    assert await move.committed("billing") == {"web": 2}
    await move.warned("group billing has moved")
    assert (await move.status("web")).groups["billing"].state is GroupState.MOVED


async def test_running_mirror_abandons_offsets_that_a_promotion_may_have_overtaken(move):
    class Slow(FakeSource):
        async def offsets(self, group, *, is_stable):
            await asyncio.sleep(0.02)
            return await super().offsets(group, is_stable=is_stable)

    move.old = Slow()
    move.old.create("web").write(b"a")
    move.old.commit("billing", "web", 1)
    await move.copy("web")

    await OffsetCopier(move.old, move.target, print, fresh_s=0.01).copy(await move.copies())

    assert await move.new.admin.list_groups() == []


# --- Promotion ---


@pytest.mark.extended
async def test_promotion_copies_the_rest_and_producers_continue_at_the_next_offset(move):
    log = move.old.create("web", deletion_protection="true")
    log.write(b"a", b"b")
    await move.copy("web")
    log.write(b"c", producer=1)
    log.end_transaction(1)
    log.start = 1
    move.old.commit("billing", "web", 4)

    outcome = await move.promote()
    await move.new.write("web", b"d")

    assert (outcome.blockers, outcome.losses) == ([], [])
    assert await move.records("web") == [(1, b"b"), (2, b"c"), (4, b"d")]
    assert await move.committed("billing") == {"web": 4}
    with pytest.raises(OttlaError, match="protect"):
        await move.new.admin.delete_topics(["web"])


async def test_running_mirror_writes_nothing_after_the_promotion(move):
    (log := move.old.create("web")).write(b"a")
    async with move.mirror():
        await move.caught_up("web")
        await move.promote()
        log.write(b"late")
        await move.warned("was promoted")

    assert await move.records("web") == [(0, b"a")]


async def test_promotion_names_every_blocker_and_promotes_nothing(move):
    busy, undecided = move.old.create("busy"), move.old.create("undecided")
    move.old.create("web").write(b"a")
    undecided.write(b"a", producer=1)
    move.old.commit("billing", "web", 1)
    move.old.active.add("billing")
    await move.copy("web", "busy", "undecided")

    async def produce():
        while True:
            busy.write(b"a")
            move.old.commit("flink", "busy", busy.end)
            await asyncio.sleep(0.001)

    producing = asyncio.create_task(produce())
    outcome = await move.promote()
    producing.cancel()

    assert [each.partition(" at the source")[0] for each in outcome.blockers] == [
        "busy-0: producers are writing",
        "group flink is committing",
        "undecided-0: a transaction is open",
        "group billing has members",
    ]
    assert len(await move.copies()) == 3


@pytest.mark.extended
async def test_partition_that_was_not_seen_to_stand_still_blocks_the_promotion(move):
    move.old.create("web")
    await move.copy("web")
    move.old.is_down = True
    earlier = await move.status("web")
    move.old.is_down = False

    partition, groups = (await move.status("web")).blockers(earlier)

    assert "not available at the source when the promotion began" in partition
    assert "cannot be compared" in groups


@pytest.mark.extended
async def test_lost_source_is_promoted_only_by_force(move):
    move.old.create("web").write(b"a")
    await move.copy("web")
    move.old.is_down = True

    assert not (await move.promote()).promoted
    outcome = await move.promote(force=True)

    assert "beyond the copy's end (the last reported lag was" in outcome.losses[0]
    assert not await move.copies()


@pytest.mark.extended
async def test_records_that_arrive_during_the_last_step_are_reported(move):
    log = move.old.create("web")
    await move.copy("web")

    async def copy_schemas():
        log.write(b"late")

    (loss,) = (await move.promote(copy_schemas=copy_schemas)).losses

    assert "more records during the promotion, from offset 0" in loss
