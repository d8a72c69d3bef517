"""The clocks that the client measures deadlines with, in milliseconds."""

import asyncio
import time


def monotonic_ms() -> float:
    """Return the machine's monotonic time, which also advances while the event loop is blocked."""
    return time.monotonic() * 1000


def loop_time_ms() -> float:
    """Return the time of the running event loop, which is virtual in a simulation."""
    return asyncio.get_running_loop().time() * 1000
