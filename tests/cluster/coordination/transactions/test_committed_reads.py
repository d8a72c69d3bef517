"""Readers of committed records see each transaction as a whole or not at all, and never wait."""

import asyncio
import random

import pytest

from ottla.cluster.api.services import (
    FetchLimits,
    OffsetToFind,
    PartitionFetched,
    PartitionToFetch,
    SpecialPosition,
)
from ottla.common.record.batch import split_batches
from ottla.common.record.reader import iterate_records
from ottla.common.runtime.files import Buffer
from ottla.model.ids import Offset
from tests.cluster.coordination.transactions.transactional_world import (
    WEB_0,
    TransactionalWorld,
    producer,
)
from tests.cluster.world import until
from tests.support.batches import batch
from tests.support.seeds import seeds


async def read(
    world: TransactionalWorld,
    offset: int = 0,
    *,
    max_wait_ms: int = 0,
    max_bytes: int = 1_000_000,
    without_aborted: bool = True,
    read_committed: bool = True,
) -> PartitionFetched:
    requested = PartitionToFetch(
        WEB_0, Offset(offset), read_committed=read_committed, without_aborted=without_aborted
    )
    (result,) = await world.fetch.fetch(
        [requested], FetchLimits(max_wait_ms=max_wait_ms, min_bytes=1, max_bytes=max_bytes)
    )
    assert isinstance(result, PartitionFetched), result
    return result


def values(records: Buffer) -> list[bytes | None]:
    return [
        record.value
        for each in split_batches(records)
        if not each.header.is_control
        for record in iterate_records(each)
    ]


async def test_open_transaction_hides_what_comes_after_it(world: TransactionalWorld) -> None:
    await world.appended(batch(b"before"))
    await world.written(b"open")
    await world.appended(batch(b"after"))

    assert values((await read(world)).records) == [b"before"]
    assert values((await read(world, read_committed=False)).records) == [
        b"before",
        b"open",
        b"after",
    ]


async def test_waiting_reader_is_woken_by_the_end_of_a_transaction(
    world: TransactionalWorld,
) -> None:
    await world.written(b"a")
    reading = asyncio.create_task(read(world, max_wait_ms=60_000))
    await until(lambda: len(world.waiters.reads))

    await world.end()

    assert values((await reading).records) == [b"a"]


async def test_waiting_reader_sleeps_while_others_write_behind_an_open_transaction(
    world: TransactionalWorld,
) -> None:
    await world.written(b"a")
    reading = asyncio.create_task(read(world, max_wait_ms=60_000))
    await until(lambda: len(world.waiters.reads))

    await world.appended(batch(b"plain"))

    assert len(world.waiters.reads) == 1
    await world.end()
    await reading


async def test_readers_of_kafkas_protocol_learn_what_was_aborted(
    world: TransactionalWorld,
) -> None:
    await world.written(b"a", by=producer(8))
    await world.written(b"b", by=producer(7))
    await world.end(by=producer(7), commit=False)
    await world.end(by=producer(8), commit=False)

    result = await read(world, without_aborted=False)

    assert [(each.producer_id, each.first_offset) for each in result.aborted] == [(8, 0), (7, 1)]
    assert values(result.records) == [b"a", b"b"]


async def test_aborted_records_are_left_out_and_the_reader_gets_past_them(
    world: TransactionalWorld,
) -> None:
    for sequence in range(20):
        await world.written(b"aborted" * 100, sequence=sequence)
    await world.end(commit=False)

    result = await read(world, max_bytes=1_000)

    assert values(result.records) == []
    assert result.next_offset == 21


async def test_latest_offset_for_readers_of_committed_records_is_one_they_reach(
    world: TransactionalWorld,
) -> None:
    await world.written(b"a")
    await world.end()
    await world.written(b"b", sequence=1)

    query = OffsetToFind(WEB_0, SpecialPosition.LATEST, read_committed=True)
    (latest,) = await world.offsets.list_offsets([query])

    assert latest == await _latest(world, (await read(world)).next_offset)


async def _latest(world: TransactionalWorld, offset: int) -> object:
    query = OffsetToFind(WEB_0, SpecialPosition.LATEST, read_committed=True)
    (found,) = await world.offsets.list_offsets([query])
    assert getattr(found, "offset", None) == offset
    return found


async def test_transaction_that_outlives_its_records_holds_nothing_before_the_log_start(
    world: TransactionalWorld,
) -> None:
    await world.written(b"a")
    await world.appended(batch(b"b", b"c"))

    world.partition().delete_records_before(Offset(2))

    assert world.stable_end() == 2


async def test_stream_of_committed_records_goes_on_after_each_transaction(
    world: TransactionalWorld,
) -> None:
    stream = world.fetch.open_stream(FetchLimits(max_wait_ms=0, min_bytes=1, max_bytes=1_000_000))
    stream.add([PartitionToFetch(WEB_0, Offset(0), read_committed=True, without_aborted=True)])
    stream.grant(1_000_000)
    responses = stream.responses()
    await world.written(b"a")
    first = asyncio.ensure_future(anext(responses))
    await until(lambda: len(world.waiters.reads))

    await world.end()

    (result,) = await first
    assert isinstance(result, PartitionFetched)
    assert values(result.records) == [b"a"]
    stream.close()


async def test_reader_gets_past_aborted_records_whose_marker_it_may_not_see_yet(
    world: TransactionalWorld,
) -> None:
    await world.written(b"aborted", by=producer(7))
    await world.written(b"open", by=producer(8))
    await world.end(by=producer(7), commit=False)

    result = await read(world)

    assert (bytes(result.records), result.next_offset) == (b"", 1)


class Model:
    """What readers of committed records may see, kept beside the log."""

    def __init__(self) -> None:
        self.log: list[tuple[int | None, bytes]] = []
        """A transaction, or none, and a value; a marker is no value."""
        self.outcome: dict[int, bool | None] = {}

    def committed(self) -> list[bytes]:
        seen = []
        for transaction, value in self.log:
            outcome = True if transaction is None else self.outcome[transaction]
            if outcome is None:
                break
            if outcome and value:
                seen.append(value)
        return seen


@pytest.mark.parametrize("seed", seeds(12, quick=4))
async def test_any_history_is_read_as_a_list_beside_the_log_says(
    world: TransactionalWorld, seed: int
) -> None:
    rng = random.Random(seed)
    model = Model()
    open_: dict[int, int] = {}
    sequences = dict.fromkeys(range(4), 0)
    for step in range(60):
        who, value = rng.randrange(4), b"%d" % step
        if rng.random() < 0.2:
            await world.appended(batch(value))
            model.log.append((None, value))
        elif who in open_ and rng.random() < 0.4:
            commit = rng.random() < 0.5
            await world.end(by=producer(who), commit=commit)
            model.outcome[open_.pop(who)] = commit
            model.log.append((None, b""))
        else:
            if who not in open_:
                open_[who] = step
                model.outcome[step] = None
            await world.written(value, by=producer(who), sequence=sequences[who])
            sequences[who] += 1
            model.log.append((open_[who], value))
        if rng.random() < 0.05:
            world.partition().log.roll(now_ms=world.clock.wall_ms())

    seen: list[bytes | None] = []
    offset = 0
    while offset < world.stable_end():
        result = await read(world, offset, max_bytes=rng.choice([1, 200, 1_000]))
        seen += values(result.records)
        offset = result.next_offset

    assert seen == model.committed()
