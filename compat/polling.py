"""How checks, benchmarks and demonstrations wait for a condition; tests have their own."""

import time
from collections.abc import Callable


def holds_within(
    condition: Callable[[], object],
    timeout_s: float,
    *,
    interval_s: float,
    slowing: float = 0.0,
    meanwhile: Callable[[], object] = lambda: None,
) -> bool:
    """Poll ``condition``, and return whether it became true in time.

    The interval grows by the share ``slowing`` of the time waited so far. ``meanwhile`` is called
    after each poll that fails, for example to restart a process, or to raise if one has ended.
    """
    began_s = time.monotonic()
    while not condition():
        meanwhile()
        waited_s = time.monotonic() - began_s
        if waited_s > timeout_s:
            return False
        time.sleep(interval_s + slowing * waited_s)
    return True
