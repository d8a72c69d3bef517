"""Commits carry leader epochs, and a consumer skips no record after its log was truncated."""

import pytest

from ottla.client.consumer.read_epochs import EPOCHS_MAX, ReadEpochs
from ottla.client.errors import LogTruncatedError
from ottla.client.group_offsets import OffsetAndMetadata
from ottla.client.producer.producer import Producer
from tests.client.consumer.test_consumer import WEB_0, fill, offsets, reading, take
from tests.client.consumer.test_groups import ALL, member, reads
from tests.client.test_failover import at_ten, lose_and_replace
from tests.support.polling import until


async def two_epochs(cluster):
    """Write offsets 0 to 2 in epoch 0, and 3 to 5 in epoch 1."""
    await fill(cluster, 3)
    cluster.move_leader("web", 0, to=2)
    await fill(cluster, 3, start=3)


async def committed_at_ten(cluster):
    await fill(cluster, 10, batch_size=1)
    async with member(cluster, "web") as consumer:
        await take(consumer, 10)
        await consumer.commit()


@pytest.mark.extended
@pytest.mark.parametrize(("count", "epoch"), [(3, 0), (4, 1)])
async def test_automatic_commit_has_the_epoch_of_the_last_processed_record(trio, count, epoch):
    await two_epochs(trio)
    async with member(trio, "web") as consumer:
        await take(consumer, count)
        await consumer.getone()

    async with member(trio) as other:
        assert await other.committed([WEB_0]) == {WEB_0: OffsetAndMetadata(count, epoch)}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("given", "stored"),
    [(None, (6, 1)), (3, (3, 0)), (5, (5, 1)), (7, (7, None)), (OffsetAndMetadata(3), (3, None))],
)
async def test_manual_commit_has_the_epoch_of_the_record_before_its_offset(trio, given, stored):
    await two_epochs(trio)
    async with member(trio) as consumer:
        consumer.assign([WEB_0])
        await take(consumer, 6)
        await consumer.commit(None if given is None else {WEB_0: given})

        assert await consumer.committed() == {WEB_0: OffsetAndMetadata(*stored)}


@pytest.mark.extended
async def test_offsets_sent_to_a_transaction_have_epochs(trio):
    await two_epochs(trio)
    async with (
        member(trio, "web", enable_auto_commit=False) as consumer,
        Producer(bootstrap_servers=trio.bootstrap, transactional_id="copy") as producer,
    ):
        await take(consumer, 6)
        async with producer.transaction():
            await producer.send_offsets_to_transaction({WEB_0: 6}, consumer.group_metadata())

        assert await consumer.committed([WEB_0]) == {WEB_0: OffsetAndMetadata(6, 1)}


@pytest.mark.extended
@pytest.mark.parametrize("policy", ["earliest", "latest"])
@pytest.mark.parametrize("replace", [2, 9])
async def test_group_resumes_where_the_log_was_truncated(trio, policy, replace):
    await committed_at_ten(trio)
    await lose_and_replace(trio, keep=6, replace=replace)

    async with member(trio, "web", auto_offset_reset=policy) as consumer:
        assert offsets(await take(consumer, 2)) == [6, 7]


@pytest.mark.extended
async def test_truncation_below_the_committed_offset_is_an_error_without_a_policy(trio):
    await committed_at_ten(trio)
    await lose_and_replace(trio, keep=6, replace=9)

    async with member(trio, auto_offset_reset="none") as consumer:
        consumer.assign([WEB_0])
        await consumer.seek_to_committed()
        with pytest.raises(LogTruncatedError, match="seek to 6") as raised:
            await take(consumer, 1)
        consumer.seek(WEB_0, raised.value.divergent_offset)

        assert (await consumer.getone()).value == b"1000"


@pytest.mark.extended
async def test_member_that_has_read_nothing_yet_detects_a_truncation(trio):
    await committed_at_ten(trio)
    async with member(trio, "web") as consumer:
        await until(lambda: consumer.positions().get(WEB_0) == 10)
        await lose_and_replace(trio, keep=6, replace=9)

        assert offsets(await take(consumer, 1)) == [6]


@pytest.mark.extended
@pytest.mark.parametrize("tells_epoch_ends", [True, False])
async def test_clean_election_leaves_the_committed_offset_valid(trio, tells_epoch_ends):
    trio.topics["web"][0].tells_epoch_ends = tells_epoch_ends
    await committed_at_ten(trio)
    trio.move_leader("web", 0, to=2)
    await fill(trio, 1, start=10)

    async with member(trio, "web") as consumer:
        assert offsets(await take(consumer, 1)) == [10]


@pytest.mark.extended
@pytest.mark.parametrize(("epoch", "first"), [(0, 6), (1, 10), (7, 10), (None, 10)])
async def test_seek_verifies_the_epoch_that_it_is_given(trio, epoch, first):
    await fill(trio, 10, batch_size=1)
    await lose_and_replace(trio, keep=6, replace=9)
    async with reading(trio) as consumer:
        consumer.assign([WEB_0])
        consumer.seek(WEB_0, OffsetAndMetadata(10, epoch))

        assert offsets(await take(consumer, 1)) == [first]


@pytest.mark.extended
@pytest.mark.parametrize("replace", [2, 9])
async def test_running_consumer_skips_no_record_after_a_truncation(trio, replace):
    async with reading(trio, auto_offset_reset="latest") as consumer:
        await at_ten(trio, consumer)
        await lose_and_replace(trio, keep=6, replace=replace)

        assert offsets(await take(consumer, 2)) == [6, 7]


async def test_commit_of_lost_records_keeps_their_epoch_while_new_ones_are_prefetched(trio):
    await fill(trio, 10, batch_size=1)
    async with member(trio, "web", enable_auto_commit=False) as consumer:
        await reads(consumer, ALL)
        await take(consumer, 10)
        await lose_and_replace(trio, keep=6, replace=9)
        await until(lambda: consumer._session.fetcher.readers[WEB_0].fetch_offset == 15)
        await consumer.commit({WEB_0: 10})

        assert await consumer.committed([WEB_0]) == {WEB_0: OffsetAndMetadata(10, 0)}


def test_epochs_before_skipped_offsets_are_forgotten():
    epochs = ReadEpochs()
    epochs.note(0, 5, 0)
    epochs.note(20, 25, 2)

    assert [epochs.before(each) for each in (5, 20, 21, 25, 26)] == [None, None, 2, 2, None]


def test_offsets_that_are_read_again_get_their_new_epoch():
    epochs = ReadEpochs()
    for batch in ((0, 5, 0), (5, 9, 1), (3, 7, 2)):
        epochs.note(*batch)

    assert [epochs.before(each) for each in (3, 4, 7, 8)] == [0, 2, 2, None]


def test_only_recent_epochs_are_kept():
    epochs = ReadEpochs()
    for epoch in range(EPOCHS_MAX + 1):
        epochs.note(epoch, epoch + 1, epoch)

    assert (epochs.before(1), epochs.before(2)) == (None, 1)
