"""What ``ottla erase`` needs from a broker; see ``proto/ottla/v1/erasures.proto``."""

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import NamedTuple, Protocol

from ottla.model.erasure_requests import ErasurePage, ErasureRequest
from ottla.model.erasures import PartitionReach
from ottla.model.external_copies import ExternalCopy, PendingErasures
from ottla.model.ids import BrokerId, TopicId


class PartitionId(NamedTuple):
    """A partition, which a new topic of the same name does not have."""

    topic_id: TopicId
    partition: int


type LogEnds = Mapping[PartitionId, PartitionReach]

type AskLogEnds = Callable[[BrokerId, str, Sequence[PartitionId]], Awaitable[LogEnds]]
"""Returns the whole logs of the partitions that a broker leads; none if it does not respond.

The string is the id of the erasure, for which that broker then holds dead letters and due records.
"""


class CopiesService(Protocol):
    """Keeps track of the copies outside the brokers. Any broker serves it."""

    async def report(self, copy: ExternalCopy, *, cluster_id: str, first: int) -> PendingErasures:
        """Record a copy, and return a page of its erasures from number ``first`` on."""

    async def forget(self, name: str) -> None:
        """Remove the copies with this name."""


class ErasuresService(Protocol):
    """Starts erasures, and reports on them. Any broker serves it."""

    @property
    def copies(self) -> CopiesService:
        """The service for the copies that apply them."""

    async def repeat(self, erasure_id: str, topics: Sequence[str], repeat_id: str) -> None:
        """Apply an erasure again to derived topics, up to their present ends."""

    def is_erased(self, origin: bytes) -> bool:
        """Return whether an erasure has selected the record with this encoded origin."""

    async def erase(self, request: ErasureRequest) -> None:
        """Return when the erasure is in the metadata. Repeating a request changes nothing."""

    async def describe(self, ids: Collection[str] = (), after_id: str = "") -> ErasurePage:
        """Return those with these ids, or all that the caller may describe, after ``after_id``."""
