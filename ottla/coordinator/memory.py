"""Bounds the state of all group and transaction coordinators of a broker together.

Each shard has its own limits, but a broker can lead a hundred shards. Only unused offsets can be
evicted (:mod:`ottla.coordinator.expiry`), so growth is rejected: first new groups and transactional
ids, which leaves the rest of the budget to the applications that already run. A shard is always
loaded whole, even beyond the budget.
"""

import sys
from typing import Final, Protocol

from ottla.coordinator.known_logs import KnownLogs
from ottla.model.limits import MIB

_NEWCOMERS_SHARE: Final = 2 / 3
"""New groups and ids may fill this much, so that the shards of a failed peer fit as well."""


class SizedShard(Protocol):
    """A shard that knows its size."""

    @property
    def memory_bytes(self) -> int:
        """The approximate memory of its state."""


class CoordinatorMemory:
    """The budget of one broker. Ask it only before growth, because it adds up all shards."""

    def __init__(self, bytes_max: int = sys.maxsize) -> None:
        self._bytes_max = bytes_max
        self.shards: Final[set[SizedShard]] = set()
        """The shards that are coordinating."""
        self.logs: Final = KnownLogs()
        """Decides which unused offsets are worth their memory."""

    def free_bytes(self, *, for_newcomer: bool = False) -> int:
        """Return how much the state may grow; negative if it is too large."""
        bytes_max = int(self._bytes_max * _NEWCOMERS_SHARE) if for_newcomer else self._bytes_max
        return bytes_max - self._used_bytes()

    @property
    def used_share(self) -> float:
        """The used part of what new groups and ids may fill."""
        return self._used_bytes() / (self._bytes_max * _NEWCOMERS_SHARE)

    def shortage(self) -> str:
        """Return the reason and the remedy for an error."""
        return (
            f"groups, offsets and transactional ids take {self._used_bytes() // MIB} MiB, which "
            "is too much for this broker; delete unused groups, reuse group ids and transactional "
            "ids, or give the brokers more memory"
        )

    def _used_bytes(self) -> int:
        return sum(shard.memory_bytes for shard in self.shards)
