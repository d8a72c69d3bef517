"""A mirror knows how complete its copies are, and moves or deletes nothing without cause."""

import asyncio
import random
from uuid import uuid4

import pytest

from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.mirror.copier import Cursor
from ottla.tools.mirror.following import COMPLETE_SAVE_MIN_MS, Followed
from ottla.tools.mirror.groups import OffsetCopier
from ottla.tools.mirror.origin import Origin
from ottla.tools.mirror.settings import settings_of_copy
from ottla.tools.mirror.source import Bounds, Place, SourceSetting
from ottla.tools.mirror.status import MISSING_AT_SOURCE
from ottla.tools.mirror.target import Copy
from tests.support.polling import until
from tests.tools.mirror.fake_source import FakeSource

WEB = TopicPartition("web", 0)
TOMBSTONE_MS = 4 * COMPLETE_SAVE_MIN_MS


def compacted_copy(partitions):
    origin = Origin(cluster_id="old", topic_id=uuid4())
    topic = Followed(
        Copy(name="web", topic_id=uuid4(), partition_count=partitions, address="", origin=origin)
    )
    configs = {"cleanup.policy": "compact", "delete.retention.ms": str(TOMBSTONE_MS)}
    topic.settings = settings_of_copy(
        [SourceSetting(key, value, is_default=False) for key, value in configs.items()]
    )
    return topic


@pytest.mark.parametrize("seed", range(10))
def test_tombstones_may_be_missing_once_compaction_passes_a_partition_that_lags_too_long(seed):
    chance, topic = random.Random(seed), compacted_copy(2)
    now_ms, complete_ms, may_lack = 0, [0, 0], False

    for _ in range(30):
        now_ms += chance.choice([1, COMPLETE_SAVE_MIN_MS])
        number = chance.randrange(2)
        place = Place(TopicPartition("web", number), uuid4(), 0, 0)
        cursor = Cursor(place, uuid4(), 0, Bounds(0, 0, 0))
        if chance.random() < 0.4:
            cursor.thinned_ms = now_ms
            may_lack |= now_ms - complete_ms[number] > TOMBSTONE_MS
        if chance.random() < 0.5:
            cursor.complete_ms = complete_ms[number] = now_ms
        topic.observe(cursor)
        topic.advance_complete_time()

        assert topic.copy.origin.may_lack_tombstones == may_lack
        assert 0 <= min(complete_ms) - topic.copy.origin.complete_ms <= COMPLETE_SAVE_MIN_MS


@pytest.mark.extended
async def test_copy_that_has_caught_up_is_complete_and_follows_the_start(move):
    logs = [move.old.create("web"), move.old.create("table", cleanup_policy="compact")]
    for log in logs:
        log.write(b"a", b"b", key=b"k")
    async with move.mirror() as mirror:
        await move.caught_up("web", "table")
        cursors = mirror.follower.copier.cursors
        for log in logs:
            log.start = 1
        await until(lambda: all(each.bounds.start for each in cursors.values()))
        await mirror.follower.move_starts()

        assert all(each.complete_ms for each in cursors.values())
        bounds = await move.target.bounds(list(cursors))
        assert {each.topic: its.start for each, its in bounds.items()} == {"web": 1, "table": 1}


@pytest.mark.parametrize("is_deleted", [True, False], ids=["deleted", "another cluster"])
async def test_copy_waits_while_its_source_is_missing(move, is_deleted):
    move.old.create("web").write(b"a")
    async with move.mirror() as mirror:
        await move.caught_up("web")
        if is_deleted:
            del move.old.logs["web"]
        else:
            move.old.cluster_id = "another"
        await mirror.follower.step()

        assert mirror.follower.topics["web"].problem_of(0) == MISSING_AT_SOURCE
        assert not mirror.follower.copier.cursors


@pytest.mark.extended
async def test_group_whose_offsets_cannot_be_read_fails_the_pass_after_the_others(move):
    class Denying(FakeSource):
        async def offsets(self, group, *, is_stable):
            if group == "audit":
                raise OttlaError("denied")
            return await super().offsets(group, is_stable=is_stable)

    move.old = Denying()
    move.old.create("web").write(b"a")
    await move.copy("web")
    move.old.commit("audit", "web", 1)
    move.old.commit("billing", "web", 1)

    with pytest.raises(OttlaError, match="group audit: denied"):
        await OffsetCopier(move.old, move.target, print, fresh_s=None).copy(await move.copies())
    assert await move.committed("billing") == {"web": 1}


@pytest.mark.extended
async def test_reported_lag_includes_what_an_open_transaction_holds_back(move):
    (log := move.old.create("web")).write(b"a")
    log.write(b"undecided", producer=1)
    log.write(b"b", b"c")
    async with move.mirror() as mirror:
        await move.caught_up("web")
        assert (await move.target.reports(["web"]))[WEB].lag_offsets == 3

        await mirror.follower.report(WEB)
        assert (await move.target.reports(["web"]))[WEB].lag_offsets == 3
    move.old.is_down = True

    assert any("reported lag was 3" in each for each in (await move.promote(force=True)).losses)


class SlowCommits:
    """A target whose commits take some time, except that it rejects those for one topic."""

    def __init__(self):
        self.connections, self.committed = self, set()

    def now_ms(self):
        return 0

    async def bounds(self, partitions):
        return dict.fromkeys(partitions, range(9))

    async def commit(self, group, copy, offsets):
        if copy.name == "topic-0":
            raise OttlaError("denied")
        await asyncio.sleep(0.01)
        self.committed.add(copy.name)
        return True


async def test_one_pass_copies_all_topics_of_a_group_despite_its_time_limit_and_an_error():
    source, target, copies = FakeSource(), SlowCommits(), {}
    for name in (f"topic-{number}" for number in range(500)):
        copies[name] = replace(compacted_copy(1).copy, name=name)
        source.commit("billing", name, 1)

    with pytest.raises(OttlaError, match="denied"):
        await OffsetCopier(source, target, print, fresh_s=0.4).copy(copies)

    assert copies.keys() - target.committed == {"topic-0"}
