"""A broker keeps its archive's description current and intact."""

import pytest

from ottla.model.ids import TopicPartition
from ottla.simulation.machines.store import SimulatedStore
from tests.backup.lost_cluster import ARCHIVED, described, start_archiving, until, until_described

WEB = TopicPartition("web", 0)


@pytest.fixture
def store():
    return SimulatedStore()


@pytest.fixture
async def cluster(world, store):
    cluster = await start_archiving(world, store, **{"archive.delete.delay.ms": "1000"})
    await cluster.create("web", **ARCHIVED)
    await cluster.write("web", b"a", b"b")
    await until_described(cluster, store, "web")
    return cluster


@pytest.mark.parametrize(
    "folder", ["description", pytest.param("description-copy", marks=pytest.mark.slow)]
)
@pytest.mark.usefixtures("cluster")
async def test_lost_damaged_and_denied_objects_are_replaced(store, folder):
    def usable():
        return {name for name in store.objects if f"/{folder}/" in name} - store.denied

    for fault in (store.lose, store.damage, store.deny):
        for name in (before := usable()):
            fault(name)

        await until(lambda: len(usable()) == 2 and usable().isdisjoint(before))


@pytest.mark.slow
async def test_deletions_are_described_before_they_are_acknowledged(cluster, store):
    await cluster.admin.delete_records({WEB: 1})
    assert described(store)["web"].archives[0].start_offset == 1

    await cluster.admin.delete_topics(["web"])
    assert not described(store)


@pytest.mark.slow
async def test_a_deletion_during_an_outage_succeeds_and_is_described_later(cluster, store):
    store.is_down = True
    await cluster.admin.delete_records({WEB: 1})
    store.is_down = False

    await until(lambda: described(store)["web"].archives[0].start_offset == 1)
