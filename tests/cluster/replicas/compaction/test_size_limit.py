"""Compaction makes space in a topic at its size limit, whatever its segment size and ratio."""

from ottla.model.errors import TopicFullError
from tests.cluster.compactions import compactor_of
from tests.cluster.world import until
from tests.support.batches import batch

VALUE = bytes(1_000)


async def test_full_topic_accepts_records_again_after_compaction(world):
    limit = str(4 * len(batch(VALUE, key=b"k")))
    await world.create_topic("table", cleanup_policy="compact", max_topic_bytes=limit)

    for keys in (b"abcc", b"c"):  # The second time, a quarter of the log is dirty.
        for key in keys:
            await world.appended(batch(VALUE, key=bytes([key])), name="table")
        assert isinstance(await world.append(batch(key=b"d"), name="table"), TopicFullError)
        await world.maintenance.run_due()
        world.partition("table").sync()
        await until(lambda: not world.partition("table").log.has_unsynced_segment)
        await compactor_of(world).run_due()

    await world.appended(batch(VALUE, key=b"d"), name="table")
