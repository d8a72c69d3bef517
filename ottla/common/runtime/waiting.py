"""Waits for an event for a limited time, on the event loop's clock."""

import asyncio


async def wait_for_event(event: asyncio.Event, timeout_ms: float | None) -> bool:
    """Wait until ``event`` is set; return ``False`` on timeout. ``None`` waits without a limit."""
    if timeout_ms is None:
        return await event.wait()
    try:
        async with asyncio.timeout(timeout_ms / 1000):
            return await event.wait()
    except TimeoutError:
        return False
