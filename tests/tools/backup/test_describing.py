"""A broker keeps its archive's description current and intact."""

import pytest

from ottla.cluster.replicas.archive.describing import described_cluster
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.registry import EMPTY_REGISTRY
from ottla.storage.chunks.description import decode_description, json_line, with_checksum
from ottla.tools.backup.archive_metadata import source_metadata
from simulation.machines.store import SimulatedStore
from tests.tools.backup.lost_cluster import (
    ARCHIVED,
    described,
    start_archiving,
    until,
    until_described,
)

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


def stored_description(**fields):
    description = described_cluster(ClusterImage(cluster_id="shop", **fields), {})
    return decode_description(with_checksum([json_line(description)]))


def test_restore_gets_the_settings_that_were_set_for_the_whole_cluster():
    settings = {None: {"default.replication.factor": "3", "min.insync.replicas": "2"}}

    restored = source_metadata(stored_description(broker_configs=settings), EMPTY_REGISTRY, {})

    assert restored.image.broker_configs == settings


def test_description_tells_whether_there_were_users():
    assert stored_description(user_credentials={("ann", 1): None}).has_access_control
    assert not stored_description().has_access_control
