"""gRPC requests are received in turns, wait for memory, and are shed when that runs out."""

import asyncio
import gzip

import pytest

from ottla.broker.grpc.admission import Admission, looks_compressed
from ottla.common.runtime.broker_memory import BrokerMemory
from ottla.model.errors import MessageTooLargeError, ThrottlingQuotaExceededError
from ottla.model.limits import GIB, MIB, REQUEST_BYTES_MAX
from ottla.model.memory_budget import MemoryBudget
from ottla.v1.pubsub_pb2 import SubscribeRequest
from tests.support.polling import until

LARGE = bytes(30 * MIB)
NEVER_MS = 3_600_000


class Process:
    """A broker with 512 MiB, whose use of memory the test sets."""

    def __init__(self, **times_ms: int) -> None:
        self.used_bytes = 64 * MIB
        self.untrimmed_bytes = 0
        """What the allocator holds, freed buffers included, until it is trimmed."""
        self.growth_bytes = 0
        """What gRPC receives between two measurements."""
        self._is_measured = asyncio.Event()
        self.memory = BrokerMemory(
            MemoryBudget(512 * MIB), used_bytes=self._measure, trim=self._trim
        )
        self.admission = Admission(self.memory, **{"idle_turn_ms": NEVER_MS, **times_ms})

    async def measured(self, times: int) -> None:
        for _ in range(times):
            self._is_measured.clear()
            await self._is_measured.wait()

    def _measure(self) -> int:
        self.used_bytes += self.growth_bytes
        self._is_measured.set()
        return max(self.used_bytes, self.untrimmed_bytes)

    def _trim(self) -> None:
        self.untrimmed_bytes = 0

    def calls(self, count: int, *, brings_records: bool = True) -> list[Call]:
        return [Call(self.admission, brings_records=brings_records) for _ in range(count)]


class Call:
    """A call whose next request is awaited."""

    def __init__(self, admission: Admission, *, brings_records: bool) -> None:
        self.reception = admission.reception(brings_records=brings_records)
        self.receive()

    def receive(self) -> None:
        self.is_read, self.is_copied = asyncio.Event(), asyncio.Event()
        self.message = asyncio.get_running_loop().create_future()
        self.received = asyncio.create_task(self.reception.receive(self._read))

    async def _read(self) -> bytes:
        self.is_read.set()
        message = await self.message
        self.is_copied.set()
        return message

    async def send(self, message: bytes) -> None:
        self.message.set_result(message)
        assert await self.received is message

    async def is_rejected(self) -> bool:
        with pytest.raises(ThrottlingQuotaExceededError, match="no memory to receive"):
            await self.received
        return True


async def being_read(calls: list[Call]) -> list[bool]:
    for _ in range(3):
        await asyncio.sleep(0)
    return [call.is_read.is_set() for call in calls]


def test_the_largest_batch_fits_into_a_request_from_2_gib_on() -> None:
    assert MemoryBudget(512 * MIB).message_bytes == 32 * MIB
    assert MemoryBudget(2 * GIB).message_bytes == REQUEST_BYTES_MAX


async def test_a_large_request_keeps_its_turn_until_it_is_served() -> None:
    calls = Process().calls(3)
    await calls[0].send(LARGE)
    assert await being_read(calls) == [True, False, False]

    calls[0].reception.release()

    assert await being_read(calls) == [True, True, False]


async def test_ordinary_requests_soon_do_not_queue() -> None:
    process = Process()
    for call in process.calls(10):
        await call.send(b"small")

    assert all(await being_read(process.calls(10)))


async def test_a_large_request_makes_the_next_ones_take_turns_again() -> None:
    process = Process()
    for call, message in zip(process.calls(4), [b"a", b"b", b"c", LARGE], strict=True):
        await call.send(message)
        call.reception.release()

    assert await being_read(process.calls(2)) == [True, False]


@pytest.mark.extended
async def test_medium_requests_wait_only_while_their_memory_is_overdrawn() -> None:
    calls = Process().calls(100, brings_records=False)
    for call in calls:
        call.message.set_result(LARGE[:MIB])
    await being_read(calls)
    served = [call for call in calls if call.received.done()]
    assert 64 <= len(served) <= 66

    for call in calls:
        await call.received
        call.reception.release()


async def test_calls_without_records_need_no_turn() -> None:
    process = Process()
    process.calls(2)

    assert all(await being_read(process.calls(5, brings_records=False)))


async def test_calls_that_send_nothing_do_not_block_the_others() -> None:
    *_, last = Process(idle_turn_ms=1).calls(50)

    await last.send(b"small")


async def test_a_wait_for_a_turn_has_a_bound() -> None:
    _, second = Process(wait_max_ms=1).calls(2)

    assert await second.is_rejected()


async def test_growing_memory_sheds_new_calls_but_the_oldest_and_spares_streams() -> None:
    process = Process()
    stream, oldest, *others = process.calls(4, brings_records=False)
    await stream.send(b"small")
    stream.receive()
    await being_read([])

    process.used_bytes = 256 * MIB

    assert all([await call.is_rejected() for call in others])
    await oldest.send(b"small")
    await stream.send(b"small")


async def test_streams_are_shed_if_no_new_call_explains_the_growth() -> None:
    process = Process()
    (stream,) = process.calls(1)
    await stream.send(b"small")
    stream.receive()
    await being_read([])

    process.used_bytes = 256 * MIB

    assert await stream.is_rejected()


async def test_freed_buffers_of_one_flood_do_not_hide_the_next() -> None:
    process = Process()
    process.untrimmed_bytes = 240 * MIB
    process.memory.trim_later()
    calls = process.calls(2, brings_records=False)
    await being_read(calls)

    process.used_bytes = 240 * MIB

    async with asyncio.timeout(10):
        assert await calls[1].is_rejected()


async def test_call_that_is_shed_as_its_message_arrives_does_not_copy_it() -> None:
    process = Process()
    first, oldest, second = process.calls(3, brings_records=False)
    await being_read([])

    first.message.set_result(LARGE)
    second.message.set_result(LARGE)
    await asyncio.sleep(0)  # Both have arrived, and neither is copied yet.
    process.used_bytes = 256 * MIB

    assert await second.is_rejected()
    assert not second.is_copied.is_set()
    await oldest.send(b"small")


@pytest.mark.extended
async def test_after_fast_growth_no_message_is_copied_until_the_memory_is_steady() -> None:
    process = Process()
    call, _ = process.calls(2, brings_records=False)
    await being_read([])
    process.growth_bytes = 20 * MIB
    await process.measured(times=1)

    process.growth_bytes = 2 * MIB
    call.message.set_result(LARGE)
    await process.measured(times=3)
    assert not call.is_copied.is_set()

    process.growth_bytes = 0
    assert await call.received is LARGE


async def test_growth_since_the_last_measurement_holds_a_message_back() -> None:
    process = Process()
    call, _ = process.calls(2, brings_records=False)
    await being_read([])

    process.used_bytes += 60 * MIB
    call.message.set_result(LARGE)
    await being_read([])

    assert not call.is_copied.is_set()
    assert await call.received is LARGE


async def test_a_large_message_does_not_wait_if_no_other_is_awaited() -> None:
    process = Process()
    (call,) = process.calls(1)
    await being_read([])

    process.used_bytes += len(LARGE)
    call.message.set_result(LARGE)
    await being_read([])

    assert call.received.done()


async def test_a_large_request_is_not_parsed_while_other_messages_arrive() -> None:
    process = Process()
    call, _ = process.calls(2, brings_records=False)
    await being_read([])
    process.growth_bytes = 2 * MIB

    call.message.set_result(LARGE)
    await process.measured(times=3)
    assert not call.received.done()

    process.growth_bytes = 0
    assert await call.received is LARGE


async def test_a_small_request_does_not_wait_while_the_memory_grows_slowly() -> None:
    process = Process()
    call, _ = process.calls(2, brings_records=False)
    await being_read([])
    process.growth_bytes = 2 * MIB
    await process.measured(times=1)

    call.message.set_result(b"small")
    await being_read([])

    assert call.received.done()


async def test_a_broker_that_is_nearly_full_of_other_things_serves_small_requests() -> None:
    process = Process(wait_max_ms=50)
    process.used_bytes = 500 * MIB
    calls = process.calls(3, brings_records=False)
    _, queued = process.calls(2)
    assert await queued.is_rejected()  # Memory has been measured many times by now.

    for call in calls:
        await call.send(b"small")


async def test_a_request_that_cannot_be_copied_is_rejected_and_holds_nothing() -> None:
    process = Process()
    process.used_bytes = 450 * MIB
    (call,) = process.calls(1)
    call.message.set_result(LARGE)

    assert await call.is_rejected()
    assert process.memory.requests.used_bytes == 0
    assert await being_read(process.calls(1)) == [True]


async def test_a_message_for_a_call_that_has_ended_is_still_taken_from_grpc() -> None:
    (call,) = Process().calls(1)
    await call.is_read.wait()
    call.received.cancel()
    await asyncio.wait([call.received])

    call.message.set_result(b"late")

    assert await asyncio.wait_for(call.is_copied.wait(), 20)


async def test_an_announcement_beyond_the_memory_names_the_limit() -> None:
    reception = Admission(BrokerMemory(MemoryBudget(320 * MIB))).reception(brings_records=True)

    with pytest.raises(MessageTooLargeError, match=f"at most {20 * MIB}"):
        await reception.announce(21 * MIB)


async def test_a_compressed_request_waits_for_the_memory_of_its_content() -> None:
    admission, compressed = Process().admission, gzip.compress(LARGE, 1)
    first, second = (admission.reception(brings_records=True) for _ in range(2))
    assert await first.inflate(compressed) == LARGE

    waiting = asyncio.create_task(second.inflate(compressed))
    await until(lambda: admission.memory.requests.is_awaited)
    first.release()

    assert await waiting == LARGE


async def test_a_request_that_expands_beyond_the_limit_names_it() -> None:
    reception = Admission(BrokerMemory(MemoryBudget(16 * MIB))).reception(brings_records=True)

    with pytest.raises(MessageTooLargeError, match=f"send at most {MIB}"):
        await reception.inflate(gzip.compress(bytes(2 * MIB)))


async def test_a_request_that_only_looks_compressed_is_left_unchanged() -> None:
    message = SubscribeRequest(retry_after_ms=1).SerializeToString()
    assert looks_compressed(message)

    assert await Process().admission.reception(brings_records=False).inflate(message) == message


@pytest.mark.extended
async def test_an_announced_request_that_stalls_gives_way() -> None:
    admission = Process().admission
    stalled, waiting = (admission.reception(brings_records=True) for _ in range(2))
    await stalled.announce(17 * MIB)
    receiving = asyncio.create_task(stalled.receive(asyncio.Event().wait))

    await waiting.announce(17 * MIB)

    with pytest.raises(ThrottlingQuotaExceededError):
        await receiving
