"""The memory of one broker: its budget, what requests and responses hold, and what it measures."""

import asyncio
import sys
from collections.abc import Callable
from typing import Final

from ottla.common.runtime.memory import memory_budget, memory_used_bytes, return_freed_memory
from ottla.common.runtime.request_memory import RequestMemory
from ottla.common.runtime.response_memory import ResponseMemory
from ottla.model.memory_budget import MemoryBudget

_TRIM_DELAY_S: Final = 1.0
_TRIMMED_FROM_SHARE: Final = 4
"""A process that uses less than this part of its limit keeps freed memory, which is faster."""


class BrokerMemory:
    """Shared by the servers of both protocols."""

    def __init__(
        self,
        budget: MemoryBudget | None = None,
        *,
        queued_bytes_max: int | None = sys.maxsize,
        responses: ResponseMemory | None = None,
        used_bytes: Callable[[], int] = memory_used_bytes,
        trim: Callable[[], None] = return_freed_memory,
    ) -> None:
        """The budget is this process's by default.

        ``queued_bytes_max`` lowers the bound for requests, or lifts it if it is ``None``.
        """
        self.budget: Final = budget or memory_budget()
        share_bytes = self.budget.request_bytes
        self.requests: Final = RequestMemory(
            None if queued_bytes_max is None else min(queued_bytes_max, share_bytes),
            overdraft_bytes=share_bytes,
        )
        self.responses: Final = responses or ResponseMemory(self.budget.response_bytes)
        self.used_bytes: Final = used_bytes
        """Measures the memory that counts towards the limit."""
        self.trim: Final = trim
        self._trimming: asyncio.TimerHandle | None = None

    def has_free(self, size_bytes: int) -> bool:
        """Return whether ``size_bytes`` more fit into the limit; frees memory if that is close."""
        if self.used_bytes() + 2 * size_bytes > self.budget.limit_bytes:
            self.trim()
        return self.used_bytes() + size_bytes <= self.budget.limit_bytes

    def trim_later(self) -> None:
        """Return freed memory to the kernel soon: gRPC's buffers leave holes in the heap."""
        if self._trimming is None:
            self._trimming = asyncio.get_running_loop().call_later(_TRIM_DELAY_S, self._trim_now)

    def live_bytes(self) -> int:
        """Measure without the large buffers that were freed since :meth:`trim_later`.

        New messages fill such buffers without any growth to show for it.
        """
        if self._trimming is not None:
            self._trim_if_tight()
        return self.used_bytes()

    def _trim_now(self) -> None:
        self._trimming = None
        self._trim_if_tight()

    def _trim_if_tight(self) -> None:
        if self.used_bytes() * _TRIMMED_FROM_SHARE > self.budget.limit_bytes:
            self.trim()
