"""Builds erasures, and applies them to a :class:`tests.cluster.world.World`."""

from ottla.cluster.replicas.erasure.replica_eraser import ReplicaEraser
from ottla.common.erasing.digests import digests_of
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from tests.cluster.compactions import CompactionsHere, compactor_of

SALT = bytes(range(16))


def reach_of(partition, *, kind=ReachKind.NAMED, start_offset=0, end_offset=None):
    """Return the reach of a request that arrives now at the leader of ``partition``."""
    name = partition.topic_partition
    offsets = PartitionReach(
        partition=name.partition,
        leader_epoch=partition.leader.leader_epoch,
        start_offset=start_offset,
        end_offset=partition.log.log_end_offset if end_offset is None else end_offset,
    )
    return TopicReach(
        topic_id=partition.topic_id,
        name=name.topic,
        partitions=(offsets,),
        kind=kind,
        is_compacted=partition.settings.is_compacted,
    )


async def request(world, *reaches, keys=(), **times):
    """Add an erasure to the metadata."""
    erasure = Erasure(
        erasure_id=f"e{len(world.image.erasures)}",
        topics=reaches,
        salt=SALT if keys else b"",
        key_digests=digests_of(keys, SALT),
        **times,
    )
    await world.publish(erasures=(*world.image.erasures, erasure))
    return erasure


async def _no_index(partition):
    raise AssertionError(f"{partition} has no key index")


def eraser_of(world, compactions=None, discard_index=_no_index):
    return ReplicaEraser(
        world.broker_id,
        world.replicas,
        world.metadata.erasures,
        compactor_of(world, compactions or CompactionsHere(world.disk)),
        sweep=world.maintenance.sweep,
        wait_for_syncs=world.rounds.barrier,
        discard_index=discard_index,
        clock=world.clock,
    )


async def erase(world, *reaches, keys=(), discard_index=_no_index, **times):
    """Add an erasure, and apply it completely."""
    await request(world, *reaches, keys=keys, **times)
    eraser = eraser_of(world, discard_index=discard_index)
    await eraser.run_due()
    assert not await eraser.holdings(world.image.erasures)
