"""After its attempts have failed, a cut leaves out just what does not respond."""

import pytest

from ottla.model.errors import PolicyViolationError, RequestTimedOutError, StorageError
from ottla.model.ids import TopicPartition
from ottla.tools.backup.cut import Cutter
from ottla.tools.backup.leaders import PARTITIONS_AT_ONCE, Leaders
from tests.cluster.world import OTHER
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import WEB, Scripted
from tests.tools.backup.test_capture import with_records

COUNT = 3 * PARTITIONS_AT_ONCE


async def cut_of(cluster, with_gaps=()):
    cutter = Cutter(Leaders(cluster))
    return await cutter.cut(await cutter.export(), with_gaps)


def failing(**errors):
    """Return a cluster whose other broker fails the requests of these kinds."""
    cluster = Scripted()
    cluster.create("far", COUNT, leader=OTHER, replicas=(OTHER,), in_sync_replicas=(OTHER,))

    def before(kind, _request):
        if kind in errors and cluster.address == OTHER:
            raise errors[kind]("no luck")

    cluster.before = before
    return cluster


@pytest.mark.parametrize(
    ("error", "asks_all"), [(StorageError, True), (RequestTimedOutError, False)]
)
@in_virtual_time
async def test_leader_that_times_out_is_not_asked_about_each_of_its_partitions(error, asks_all):
    cluster = failing(earliest=error, latest=error)

    cut = await cut_of(cluster)

    asked = [each for each in cluster.requests("latest") if each.partitions[0].topic == "far"]
    assert cut.metadata.unavailable == {TopicPartition("far", n): "no luck" for n in range(COUNT)}
    assert (list(cut.offsets), len(asked) == COUNT) == ([WEB], asks_all)


@in_virtual_time
async def test_permanent_error_is_not_taken_for_an_unavailable_partition():
    with pytest.raises(PolicyViolationError):
        await cut_of(failing(earliest=StorageError, latest=PolicyViolationError))


@pytest.mark.parametrize(("compacted", "with_gaps"), [({"web"}, []), (set(), [WEB])])
@in_virtual_time
async def test_log_that_cannot_be_counted_stays_in_the_cut(compacted, with_gaps):
    cluster = with_records(1, 2)
    cluster.compacted, cluster.unreadable = compacted, {WEB: [1]}

    cut = await cut_of(cluster, with_gaps)

    assert (cut.offsets, cut.counts, cut.metadata.unavailable) == ({WEB: range(2)}, {}, {})
