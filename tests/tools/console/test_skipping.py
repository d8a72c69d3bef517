"""A group passes over the record that the user names, and over no other."""

from contextlib import asynccontextmanager, suppress

import pytest

from ottla.client import Consumer, OffsetAndMetadata, Producer
from ottla.client.admin.lags import lag_of_group
from ottla.client.admin.skipping import plan_skip, skip
from ottla.client.admin.transactions import find_blocking
from ottla.model.errors import InvalidRequestError, NonEmptyGroupError
from ottla.model.ids import TopicPartition
from tests.tools.console.test_readers import commit, committed, filled

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


def consumer_of(site, topic):
    return Consumer(topic, bootstrap_servers=site.address, group_id=topic, enable_auto_commit=False)


async def run_in_batches(site, topic, bad, *, end=10, batch=100):
    """Return the offsets that an application commits before it fails, or reaches ``end``."""
    done, last = [], -1
    with suppress(ValueError):
        async with consumer_of(site, topic) as consumer:
            while last + 1 < end:
                found = await consumer.getmany(timeout_ms=1000, max_records=batch)
                offsets = [record.offset for records in found.values() for record in records]
                if not bad.isdisjoint(offsets):
                    raise ValueError(offsets)
                await consumer.commit()
                done += offsets
                last = max(done, default=-1)
    return done


async def skipped(site, topic, offset):
    await skip(site.admin, await plan_skip(site.admin, topic, TopicPartition(topic, 0), offset))


def form(topic, offset, partition=0):
    return {"group": topic, "topic": topic, "partition": partition, "offset": offset}


@asynccontextmanager
async def pending_offset(site, topic):
    async with Producer(site.address, transactional_id=f"{topic}-till") as producer:
        await producer.begin_transaction()
        await producer.send_offsets_to_transaction({TopicPartition(topic, 0): 1}, topic)
        yield
        await producer.abort_transaction()


async def test_application_that_commits_per_batch_loses_only_the_named_record(site):
    topic = await filled(site, 10)
    assert await run_in_batches(site, topic, {7}) == []

    preview = await site.get("/skip-record", **form(topic, 7))
    await site.confirm("/skip-record", preview)

    assert "p0-o7" in preview.text
    assert await run_in_batches(site, topic, {7}) == [0, 1, 2, 3, 4, 5, 6, 8, 9]


async def test_two_records_of_one_batch_can_be_skipped(site):
    topic = await filled(site, 10)
    await run_in_batches(site, topic, {3, 7})

    await skipped(site, topic, 3)
    await skipped(site, topic, 7)

    assert await run_in_batches(site, topic, {3, 7}) == [0, 1, 2, 4, 5, 6, 8, 9]


async def test_skip_outlasts_commits_before_the_record(site):
    topic = await filled(site, 10)
    await run_in_batches(site, topic, {7})
    await skipped(site, topic, 7)

    await run_in_batches(site, topic, {7}, end=4, batch=2)

    assert await run_in_batches(site, topic, {7}) == [4, 5, 6, 8, 9]
    assert (await site.admin.group_offsets(topic))[TopicPartition(topic, 0)].metadata == ""


async def test_reset_forgets_a_skip(site):
    topic = await filled(site, 10)
    await run_in_batches(site, topic, {7})
    await skipped(site, topic, 7)

    await commit(site, topic, 6)

    assert await run_in_batches(site, topic, set()) == [6, 7, 8, 9]


async def test_next_record_is_skipped_by_a_commit_which_any_client_follows(site):
    topic = await filled(site, 3, 3, 3)
    await commit(site, topic, 1, partition=1)

    preview = await site.get("/skip-record", **form(topic, 1, partition=1))
    done = await site.after(await site.confirm("/skip-record", preview))

    assert f"skips the record at offset 1 of {topic}-1." in done
    assert await committed(site, topic) == {1: 2}


async def test_record_after_a_marker_counts_as_the_next(site):
    topic = await site.transactions(True, True)  # noqa: FBT003
    await commit(site, topic, 2)

    await skipped(site, topic, 3)

    assert await committed(site, topic) == {0: 4}


async def test_going_back_after_a_skip_says_that_it_is_done(site):
    topic = await filled(site, 3)
    await commit(site, topic, 0)
    await skipped(site, topic, 0)

    assert "is already past offset 0" in await site.text("/skip-record", **form(topic, 0))


async def test_skip_asks_again_if_the_group_has_moved(site):
    topic = await filled(site, 9)
    await commit(site, topic, 0)
    preview = await site.get("/skip-record", **form(topic, 7))
    await commit(site, topic, 5)

    again = await site.confirm("/skip-record", preview)

    assert "has changed" in again.text


async def test_metadata_of_the_application_is_not_replaced(site):
    topic = await filled(site, 9)
    await commit(site, topic, OffsetAndMetadata(0, None, "mine"))

    with pytest.raises(InvalidRequestError, match=r"stores metadata.*commit after each record"):
        await skipped(site, topic, 7)


async def test_offset_without_a_record_is_refused(site):
    topic = await filled(site, 2)
    await commit(site, topic, 0)

    with pytest.raises(InvalidRequestError, match="no committed record at offset 5"):
        await skipped(site, topic, 5)


async def test_group_with_members_is_refused(site):
    topic = await filled(site, 2)
    async with consumer_of(site, topic) as consumer:
        await anext(consumer)
        consumer.rewind()
        with pytest.raises(NonEmptyGroupError, match="before skipping a record"):
            await skipped(site, topic, 1)


async def test_group_with_a_pending_offset_is_blocked_and_names_the_transaction(site):
    topic = await filled(site, 2)
    await commit(site, topic, 0)
    async with pending_offset(site, topic):
        page = (await site.get(f"/groups/{topic}")).text

    assert f'href="/transactions?find={topic}-till"' in page
    assert (">blocked<" in page, "skip that record" in page) == (True, False)


async def test_first_offset_of_a_group_blocks_it_while_it_is_pending(site):
    topic = await filled(site, 2)
    async with pending_offset(site, topic):
        lag = await lag_of_group(site.admin, topic)
        (blocking,) = await find_blocking(site.admin, lag.awaited)

    assert blocking.transactional_id == f"{topic}-till"


async def test_blocked_group_is_refused(site):
    topic = await filled(site, 2)
    await commit(site, topic, 0)
    async with pending_offset(site, topic):
        with pytest.raises(InvalidRequestError, match=f"open transaction of {topic}-till"):
            await skipped(site, topic, 0)
