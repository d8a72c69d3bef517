"""Until its promotion, only a mirror writes to a copy, and its batches stay as they are."""

import pytest

from ottla.cluster.api.transactions import TransactionMarker
from ottla.cluster.coordination.transactions.transaction_markers import changes_state
from ottla.cluster.replicas.partitions.mirror_watch import MARK_INTERVAL_MS, MirrorWatch
from ottla.common.record.batch import split_batches
from ottla.common.record.rewriting import gap
from ottla.model.errors import (
    LeaderNotAvailableError,
    OffsetOutOfRangeError,
    PolicyViolationError,
    TopicFullError,
)
from ottla.model.limits import MIB
from ottla.model.mirroring import MirrorReport
from ottla.model.transactions import ProducerIdentity
from tests.tools.backup.test_batches import data, placed
from tests.tools.backup.test_service import COPY, Restoring

SOURCE = "kafka://old:9092/copy"
REPORT = MirrorReport(100)


class Mirrored(Restoring):
    async def recreate(self, **configs):
        await self.delete_topic("copy")
        await self.create_topic("copy", mirror_source=SOURCE, **configs)

    async def copy(self, *batches, report=REPORT):
        topic_id = self.partition("copy").topic_id.bytes
        return await self.service.restore_batches(COPY, topic_id, batches, report)


@pytest.fixture
async def leader():
    running = Mirrored()
    await running.start()
    await running.recreate()
    yield running
    await running.stop()


async def test_producer_is_rejected_with_the_source_and_the_remedy_until_the_promotion(leader):
    await leader.copy(data(1, 2))

    error = await leader.append(name="copy")
    await leader.alter_topic("copy")

    assert isinstance(error, PolicyViolationError)
    assert SOURCE in str(error)
    assert "ottla mirror promote copy" in str(error)
    assert (await leader.appended(name="copy")).base_offset == 2


async def test_restore_cannot_write_to_a_copy(leader):
    with pytest.raises(PolicyViolationError, match="read-only copy"):
        await leader.restore(data(1))


async def test_mirror_waits_while_its_copy_is_being_restored(leader):
    await leader.recreate(restore_incomplete="true")

    await leader.restore(data(1))
    with pytest.raises(LeaderNotAvailableError):
        await leader.copy()


async def test_request_that_is_in_flight_at_the_promotion_is_rejected(leader):
    leader.access.meanwhile = lambda: leader.alter_topic("copy")

    with pytest.raises(PolicyViolationError, match="promoted"):
        await leader.copy(data(1))
    assert (leader.log_end("copy"), leader.partition("copy").mirror) == (0, None)


@pytest.mark.parametrize("configs", [{"mirror_source": SOURCE}, {"restore_incomplete": "true"}])
async def test_abort_of_a_rejected_transaction_takes_no_offset(leader, configs):
    await leader.create_topic("new", **configs)
    await leader.create_topic("web")
    marker = TransactionMarker(ProducerIdentity(5, 0), 0, commit=False, partitions=[])

    assert not changes_state(leader.partition("new"), marker)
    assert changes_state(leader.partition("web"), marker)


async def test_mirror_continues_only_at_the_end_which_an_empty_request_returns(leader):
    assert await leader.copy(gap(0, 9, leader_epoch=0)) == 9
    leader.partition("copy").delete_records_before(9).remove()

    for batch in (gap(10, 11, leader_epoch=0), gap(8, 11, leader_epoch=0)):
        with pytest.raises(OffsetOutOfRangeError):
            await leader.copy(batch)
    assert await leader.copy() == 9


async def test_batches_keep_their_bytes_whatever_the_settings(leader):
    await leader.recreate(
        message_timestamp_type="LogAppendTime",
        compression_type="gzip",
        max_message_bytes="100",
        segment_bytes=str(MIB),
    )
    large = data(*[10**12] * 1_700)
    sent = placed([large, data(5), data(6), large])

    await leader.copy(*sent)

    log = leader.partition("copy").log
    for batch in sent:
        read = log.read(batch.header.base_offset, max_bytes=1, end_offset=log.log_end_offset)
        (stored,) = split_batches(read.records, count_max=1)
        assert stored.header.crc == batch.header.crc
    assert log.segment_count == 3


async def test_full_copy_rejects_batches_but_accepts_the_report_of_that_problem(leader):
    await leader.recreate(max_topic_bytes="10")
    first, second = placed([data(1), data(2)])
    await leader.copy(first)

    with pytest.raises(TopicFullError):
        await leader.copy(second)
    await leader.copy(report=MirrorReport(2, "full"))

    assert leader.partition("copy").mirror_status.problem == "full"


@pytest.mark.parametrize("delay_steps", [0, 1, 7, 100])
def test_lag_in_time_is_the_age_of_the_oldest_missing_offset(delay_steps):
    watch = MirrorWatch(0)
    for step in range(1, 300):
        now_ms, copied = step * MARK_INTERVAL_MS, max(0, step - delay_steps)
        watch.note(MirrorReport(step), copied, now_ms)

        status = watch.status(SOURCE, copied, now_ms)

        assert status.lag_offsets == step - copied
        assert status.behind_ms == max(0, step - copied - 1) * MARK_INTERVAL_MS


def test_report_without_the_end_of_the_source_keeps_the_known_lag():
    watch = MirrorWatch(1_000)
    assert watch.status(SOURCE, 0, 61_000).is_silent
    watch.note(MirrorReport(10), 4, 61_000)
    watch.note(MirrorReport(-1, "unreachable"), 4, 400_000)

    status = watch.status(SOURCE, 4, 401_000)

    assert (status.lag_offsets, status.is_behind, status.is_silent) == (6, True, False)
