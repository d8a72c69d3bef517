"""Describes thousands of groups, queues, transactions or settings, one page after another.

Every item gets a result or an error, so that a caller can say what it has not seen. A page that
fails affects only its own items.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Final

from ottla.model.errors import OttlaError, RequestTimedOutError, Result

PAGE_ITEMS: Final = 200
"""A page takes well under a second, and its results are of about the same moment."""

PAGING_MAX_S: Final = 120.0
"""No page begins after this time, which is enough for tens of thousands of groups."""


async def in_pages[Value](
    names: Sequence[str],
    describe: Callable[[Sequence[str]], Awaitable[Mapping[str, Result[Value]]]],
    *,
    time_max_s: float = PAGING_MAX_S,
) -> dict[str, Result[Value]]:
    """Return what ``describe`` finds. Put the names first that are likeliest to be in trouble."""
    now_s = asyncio.get_running_loop().time
    deadline_s = now_s() + time_max_s
    found: dict[str, Result[Value]] = {}
    for start in range(0, len(names), PAGE_ITEMS):
        if now_s() > deadline_s:
            late = RequestTimedOutError(f"the others took more than {time_max_s:g} seconds")
            return found | dict.fromkeys(names[start:], late)
        page = names[start : start + PAGE_ITEMS]
        try:
            found |= await describe(page)
        except OttlaError as error:
            found |= dict.fromkeys(page, error)
    return found
