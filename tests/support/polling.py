"""How tests wait: for a condition, not for a time.

``what`` explains a timeout. It is a text, or a function that is called only then.
"""

import asyncio
import inspect
import time

IDLE_TURN_S = 0.0005
"""A loop with nothing else to do pauses between polls, or it would occupy a core and the GIL."""


def wait_until(condition, what="", *, timeout_s=30, interval_s=0.02):
    """Return the first true result of ``condition``."""
    deadline_s = time.monotonic() + timeout_s
    while not (result := condition()):
        assert time.monotonic() < deadline_s, _timed_out(what, timeout_s)
        time.sleep(interval_s)
    return result


async def until(condition, what="", *, timeout_s=30, interval_s=0.001):
    """Return the first true result of ``condition``, which may be asynchronous.

    The clock is the event loop's, so it may be virtual. An interval of 0 polls at every turn.
    """
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + timeout_s
    while True:
        result = condition()
        if inspect.iscoroutine(result):
            async with asyncio.timeout_at(deadline_s):
                result = await result
        if result:
            return result
        assert loop.time() <= deadline_s, _timed_out(what, timeout_s)
        if not interval_s and not getattr(loop, "_ready", True):
            time.sleep(IDLE_TURN_S)  # noqa: ASYNC251 -- a timer would miss turns
        await asyncio.sleep(interval_s)


def _timed_out(what, timeout_s):
    return f"timed out after {timeout_s} s: {what() if callable(what) else what}"
