"""When a high watermark goes to a follower without records."""

import asyncio
from types import SimpleNamespace

import pytest

from ottla.cluster.replicas.replication.catch_up_slices import CatchUpSlices
from ottla.cluster.replicas.replication.send_queue import (
    ROUND_UPDATES_DELAY_MS,
    UPDATES_DELAY_MS,
    SendQueue,
)
from ottla.cluster.replicas.replication.throttle import ByteRate
from simulation.loop import let_pass, now_ms, run_in_virtual_time


class Progress:
    """A partition whose high watermark rises, and to which records are appended."""

    is_queued = is_reading = is_removed = is_catching_up = holds_read = has_updates = False
    awaited = frozenset()

    def __init__(self):
        self.next_offset = 0
        self.log = SimpleNamespace(log_end_offset=0)
        self.fetch = SimpleNamespace(fetch_offset=0)
        self.leadership = SimpleNamespace(awaited=self.awaited)
        self.partition = SimpleNamespace(log=self.log, leadership=self.leadership)

    @property
    def has_more(self):
        return self.log.log_end_offset > self.next_offset

    def read(self, **_limits):
        return SimpleNamespace(size_bytes=7)

    def put(self, response, read):
        self.next_offset, self.has_updates = self.log.log_end_offset, False
        self.fetch.fetch_offset = self.next_offset
        response.append("offsets" if read is None else "records")


async def sent(*steps):
    """Take steps of (after milliseconds, what is new); return messages with their times."""
    queue, progress = (
        SendQueue(
            send=None, readers=None, failed=None, catch_up_rate=ByteRate(), slices=CatchUpSlices()
        ),
        Progress(),
    )
    queue.grant(1_000)
    began_ms, messages = now_ms(), []

    async def send():
        while True:
            (content,) = await queue.next_response()
            messages.append((content, now_ms() - began_ms))

    sending = asyncio.create_task(send())
    for after_ms, new in steps:
        await let_pass(after_ms)
        if new == "records":
            progress.log.log_end_offset += 1
            queue.changes.add(progress)
        else:
            progress.has_updates = True
            (queue.updates if new == "offsets" else queue.round_updates).add(progress)
    await let_pass(2 * ROUND_UPDATES_DELAY_MS)
    sending.cancel()
    return messages


def test_producer_that_waits_for_each_record_causes_no_second_messages():
    messages = run_in_virtual_time(sent(*[(1, "records"), (2, "offsets"), (1, "offsets")] * 20))

    assert [content for content, _ in messages] == ["records"] * 20 + ["offsets"]


def test_high_watermark_that_keeps_rising_goes_out_in_time():
    messages = run_in_virtual_time(sent(*[(3, "offsets")] * 20))

    assert messages[0] == ("offsets", 3 + UPDATES_DELAY_MS)


def test_high_watermark_of_a_round_waits_longer_for_records():
    messages = run_in_virtual_time(sent((3, "offsets of a round")))

    assert messages == [("offsets", 3 + ROUND_UPDATES_DELAY_MS)]


def test_high_watermark_goes_with_the_records_of_another_partition():
    async def scenario():
        queue = SendQueue(
            send=None, readers=None, failed=None, catch_up_rate=ByteRate(), slices=CatchUpSlices()
        )
        queue.grant(1_000)
        committed, appended = Progress(), Progress()
        committed.has_updates, appended.log.log_end_offset = True, 1
        queue.updates.add(committed)
        queue.changes.add(appended)
        return await queue.next_response()

    assert run_in_virtual_time(scenario()) == ["records", "offsets"]


def test_mistake_while_catching_up_ends_the_stream():
    class Unreadable(Progress):
        def read(self, **_limits):
            assert not self.is_catching_up, "a mistake"

    async def scenario():
        queue = SendQueue(
            send=None, readers=None, failed=None, catch_up_rate=ByteRate(), slices=CatchUpSlices()
        )
        queue.grant(1_000)
        behind = Unreadable()
        behind.log.log_end_offset, behind.is_catching_up = 1, True
        queue.changes.add(behind)
        await queue.next_response()

    with pytest.raises(AssertionError, match="a mistake"):
        run_in_virtual_time(scenario())


def test_round_is_sent_at_once_but_never_overtakes_records():
    async def scenario():
        sent = []
        queue = SendQueue(
            send=sent.append,
            readers=None,
            failed=None,
            catch_up_rate=ByteRate(),
            slices=SimpleNamespace(bytes_max=lambda: 1_000, sent=lambda _: None),
        )
        queue.grant(1_000)
        queue.add_round(b"first", size_bytes=1)
        behind = Progress()
        behind.log.log_end_offset, behind.is_catching_up = 1, True
        queue.changes.add(behind)
        waiting = asyncio.create_task(queue.next_response())
        await asyncio.sleep(0)  # It asks for a turn, whose message then waits for a writer.
        waiting.cancel()
        await let_pass(1)
        queue.add_round(b"second", size_bytes=1)
        return [*sent, await queue.next_response(), await queue.next_response()]

    assert run_in_virtual_time(scenario()) == [b"first", ["records"], b"second"]
