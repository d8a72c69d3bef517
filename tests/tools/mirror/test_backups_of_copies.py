"""The offsets that a mirror leaves empty are no loss to a backup."""

import pytest

from ottla.client.admin.lags import lag_of_group
from ottla.model.ids import TopicPartition
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.capture import Capture
from ottla.tools.backup.cut import Cutter
from ottla.tools.backup.leaders import Leaders
from simulation.machines.disk import SimulatedDisk
from tests.tools.backup.world import store_on, unreported

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("policy", ["delete", "compact"])
async def test_backup_needs_one_round_although_transactions_are_copied_during_its_cut(move, policy):
    log, cuts = move.old.create("web", cleanup_policy=policy), []

    class Interrupted(Cutter):
        async def _ends_between_commits(self, metadata, partitions):
            for is_aborted in (True, False):
                log.write(b"order", key=b"k", producer=1)
                log.end_transaction(1, aborted=is_aborted)
            cuts.append(log.end)
            await move.caught_up("web")
            return await super()._ends_between_commits(metadata, partitions)

    class Backup(Capture):
        cutter_type = Interrupted

    async with move.mirror():
        await move.caught_up("web")
        attempt = Attempt(store_on(SimulatedDisk(seed=1)))
        created = await Backup(move.new.admin, attempt, unreported).run(full=False)

    (partition,) = created.manifest.topic("web").partitions
    assert (cuts, partition.end_offset, sum(c.records for c in partition.chunks)) == ([4], 4, 1)


async def test_leader_vouches_only_for_its_own_epoch(move):
    move.old.create("web").write(b"a")
    await move.copy("web")
    leaders, web = Leaders(move.new.admin), TopicPartition("web", 0)

    assert [await leaders.is_untouched(web, range(1), epoch) for epoch in (0, 1)] == [True, False]


@pytest.mark.parametrize("policy", ["delete", "compact"])
async def test_copy_with_a_large_first_offset_and_gaps_is_counted_and_restored(move, policy):
    log = move.old.create("web", cleanup_policy=policy)
    log.start = log.end = 2**32 + 5
    for is_aborted in (True, False, True):
        log.write(b"order", key=b"k", producer=1)
        log.end_transaction(1, aborted=is_aborted)
    move.old.commit("billing", "web", log.start)
    await move.copy("web")
    await move.world.back_up(move.new)
    await move.promote()

    restored = await move.world.restored()

    assert (await lag_of_group(move.new.admin, "billing")).records == 1
    assert await restored.bounds("web") == range(log.start, log.end)
    assert [(each.offset, each.value) for each in await restored.records("web")] == log.committed()
