"""Dead letters are written in bounded batches, retried with back-off, and copy their records."""

import pytest

from ottla.cluster.coordination.delivery.dead_letters import (
    DEAD_LETTER_BATCH_BYTES_MAX,
    DEAD_LETTER_RETRY_MIN_MS,
)
from ottla.common.record.builder import BatchBuilder, size_upper_bound
from ottla.common.record.records import HEADERS_PER_RECORD_MAX
from ottla.model import dead_letters
from ottla.model.errors import RequestTimedOutError, TopicFullError
from ottla.model.share_delivery import AcknowledgeType
from simulation.loop import let_pass
from tests.cluster.coordination.delivery.test_dead_letters import ENABLED, SETTINGS
from tests.cluster.coordination.delivery.test_operators import sampled
from tests.cluster.coordination.delivery.test_sessions import jobs
from tests.cluster.coordination.delivery.timed import (
    abort_marker,
    in_timed_world,
    in_transaction,
    rest,
)
from tests.cluster.world import START_MS
from tests.support.batches import batch

REJECT = AcknowledgeType.REJECT


async def create_topic(world, **configs):
    await world.create_topic("dlq.jobs", **ENABLED, **configs)
    await rest()


async def reject_all(world, *batches):
    """Leave the records archiving, because the dead-letter topic does not exist."""
    await world.configure(**SETTINGS)
    await world.append_unchecked(*batches)
    holder = await world.holder()
    await holder.acknowledge(0, world.log_end("jobs"), REJECT)
    await rest()


@in_timed_world
async def test_back_off_doubles_and_a_success_resets_it_and_clears_the_error(world):
    await create_topic(world)
    await world.configure(**SETTINGS)
    holder, away = await world.holder(jobs(2)), RequestTimedOutError("away")
    world.forwarder.delay_ms, world.forwarder.failures = 10, [away, away, None, away]
    pause_ms = DEAD_LETTER_RETRY_MIN_MS
    third_ms = 20 + 3 * pause_ms

    await holder.acknowledge(0, 1, REJECT)
    await let_pass(third_ms + 5)
    assert (await world.described()).archiving_error == "away"
    await holder.acknowledge(1, 2, REJECT)
    await let_pass(10)
    assert (await world.described()).archiving_error == ""
    await let_pass(1_000)

    times_ms = [0, 10 + pause_ms, third_ms, third_ms + 10, third_ms + 20 + pause_ms]
    (sample,) = (await sampled(world)).partitions
    assert world.forwarder.times_ms == times_ms
    assert (sample.dead_letters, sample.dead_letter_failures) == (2, 3)


@in_timed_world
async def test_dead_letters_wait_together_until_a_full_topic_has_space(world):
    await reject_all(world, jobs(4))
    world.forwarder.failures = [TopicFullError("full")]

    await create_topic(world)
    assert ((await world.described()).archiving_error, world.letters()) == ("full", [])
    await let_pass(10 * DEAD_LETTER_RETRY_MIN_MS)

    assert (len(world.letters()), len(world.forwarder.times_ms)) == (4, 2)


@in_timed_world
async def test_batch_of_dead_letters_may_have_exactly_the_largest_size(world):
    await create_topic(world)
    await reject_all(world, batch(b""))
    half = bytes(
        DEAD_LETTER_BATCH_BYTES_MAX // 2 - size_upper_bound(None, b"", world.letters()[0].headers)
    )
    holder = await world.holder(batch(*[half] * 5, half + b"x"))

    await holder.acknowledge(1, 7, REJECT)
    await rest()

    assert world.forwarder.counts == [1, 2, 2, 1, 1]


@pytest.mark.parametrize(
    ("sizes", "counts"),
    [
        ((2_000, 0), [2, 1, 1]),
        ((0, 2_000), [2, 1, 1]),
        ((DEAD_LETTER_BATCH_BYTES_MAX, 0), [1, 1]),
        ((0, DEAD_LETTER_BATCH_BYTES_MAX), [1, 1]),
    ],
    ids=str,
)
@in_timed_world
async def test_rejected_dead_letter_is_reported_and_not_retried_at_once(world, sizes, counts):
    await reject_all(world, batch(*map(bytes, sizes)))

    await create_topic(world, max_message_bytes="1000")

    assert (world.forwarder.counts, len(world.letters())) == (counts, 1)
    assert f"for offset {sizes.index(max(sizes))}:" in (await world.described()).archiving_error


@in_timed_world
async def test_only_the_dead_letter_of_an_empty_record_identifies_its_log(world):
    builder = BatchBuilder()
    for key, value, headers in (
        (b"k", None, []),
        (None, b"v", []),
        (None, None, [("h", b"")]),
        (None, None, []),
        (None, None, [(dead_letters.MESSAGE, b"of an earlier failure")]),
    ):
        builder.append(key=key, value=value, headers=headers, timestamp_ms=START_MS)
    await reject_all(world, builder.build())

    await create_topic(world)

    log = f"{world.partition('jobs').topic_id.hex}:0".encode()
    found = [dict(each.headers).get(dead_letters.SOURCE_LOG) for each in world.letters()]
    assert found == [None, None, None, log, log]


@in_timed_world
async def test_record_keeps_as_many_headers_as_the_dead_letter_has_space_for(world):
    builder, headers = BatchBuilder(), [("h", b"")] * HEADERS_PER_RECORD_MAX
    builder.append(key=None, value=b"", headers=headers, timestamp_ms=START_MS)
    await reject_all(world, builder.build())

    await create_topic(world)

    assert dead_letters.own_headers(world.letters()[0].headers) == headers[8:]


@in_timed_world
async def test_new_leader_reads_a_large_batch_once_for_all_its_dead_letters(world):
    await world.configure(**SETTINGS)
    holder = await world.holder(batch(bytes(50_000), b"b", b"c"))
    for offset in (0, 2):
        await holder.acknowledge(offset, offset + 1, REJECT)
    await world.bounce_leader()
    await world.described()

    await create_topic(world)

    assert [each.value for each in world.letters()] == [bytes(50_000), b"c"]
    assert len(world.reader.places) == 2


@in_timed_world
async def test_reset_during_the_read_of_a_record_writes_no_dead_letter(world):
    await reject_all(world, jobs(1))
    world.shared().drop_windows()
    world.reader.hold(0)
    await create_topic(world)

    world.store.reset(0)
    await world.described()
    world.reader.release()
    await rest()

    assert world.forwarder.counts == []


@pytest.mark.parametrize("later", [[], [jobs(1)]], ids=["at the end", "before a job"])
@in_timed_world
async def test_dead_letter_of_a_record_waits_for_its_transaction_and_has_no_aborted_copy(
    world, later
):
    await reject_all(world, in_transaction(b"job"))
    await world.configure(**SETTINGS, share__isolation__level="read_committed")
    await create_topic(world)
    assert "offset 0 of jobs-0 is not readable" in (await world.described()).archiving_error

    await world.append_unchecked(abort_marker(), *later)
    await let_pass(1_000)

    assert [each.value for each in world.letters()] == [None]
