"""How a compaction asks for disk space: once for each new segment, and before each write.

The broker decides (:mod:`ottla.cluster.replicas.partitions.spare_space`), because it has other
writers too.
"""

from collections.abc import Callable

from msgspec import Struct


class SegmentPlanned(Struct, frozen=True, kw_only=True):
    """Asks for the space of a new segment, instead of what was granted before."""

    base_offset: int
    size_bytes: int
    replaced_bytes: int
    is_measured: bool
    """Otherwise the size is an upper bound, and a rejection makes the compaction measure it."""


class WritePlanned(Struct, frozen=True, kw_only=True):
    """Asks whether this much may be written now."""

    size_bytes: int


SpaceRequest = SegmentPlanned | WritePlanned

type AskForSpace = Callable[[SpaceRequest], bool]


class SpaceWithdrawnError(Exception):
    """Others have taken the space of a segment that was being written."""


def unlimited(_request: SpaceRequest) -> bool:
    """Grant every request."""
    return True
