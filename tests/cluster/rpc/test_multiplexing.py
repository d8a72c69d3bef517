"""An outbox fills each message up to its size limit, and gives nothing after its end."""

from ottla.common.runtime.outbox import Outbox


def outbox_with(*sizes_bytes):
    outbox = Outbox(100)
    for number, size_bytes in enumerate(sizes_bytes):
        outbox.put(number, "call", size_bytes)
    return outbox


async def test_messages_keep_the_order_and_exceed_the_limit_only_for_a_single_item():
    outbox = outbox_with(60, 40, 1, 500, 1)

    assert [list(await outbox.take()) for _ in range(4)] == [[0, 1], [2], [3], [4]]


async def test_nothing_is_taken_after_the_end():
    outbox = outbox_with(1)
    outbox.end()

    assert await outbox.take() == {}


async def test_an_idle_outbox_returns_nothing():
    assert await outbox_with().take(idle_ms=0) == {}
