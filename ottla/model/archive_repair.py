"""Checks and repairs of a partition's archive; see ``proto/ottla/v1/archives.proto``."""

from typing import Final

from msgspec import Struct

ALL_OFFSETS: Final = range((1 << 63) - 1)

# What an object is replaced from.
FROM_STORE: Final = "store"
FROM_REPLICA: Final = "replica"
FROM_REQUEST: Final = "request"
GIVEN_UP: Final = "nothing"


class Piece(Struct, frozen=True):
    """All batches of a range of offsets, except aborted and empty ones."""

    offsets: range
    batches: bytes


class ArchiveCheck(Struct, frozen=True, kw_only=True):
    """What to check, and whether to repair it."""

    offsets: range = ALL_OFFSETS
    reads_chunks: bool = True
    """Otherwise only their sizes are compared with listings."""
    repairs: bool = False
    give_up: range = range(0)
    """Unreadable chunks that lie within these offsets are replaced with empty ones."""
    supplied: Piece | None = None


class ArchiveFault(Struct, frozen=True, kw_only=True):
    """An object that cannot be read."""

    name: str
    start_offset: int
    end_offset: int
    problem: str
    source: str = ""
    """What it was, or would be, replaced from; empty if there is nothing."""

    @property
    def is_page(self) -> bool:
        """Whether it has only entries, and no records."""
        return self.name.endswith(".page")

    @property
    def offsets(self) -> range:
        """The offsets that depend on it, without deleted ones."""
        return range(self.start_offset, self.end_offset)


class ArchiveReport(Struct, kw_only=True):
    """The result of a check, which fills it in as it proceeds."""

    objects: int = 0
    read_bytes: int = 0
    faults: list[ArchiveFault] = []
    next_offset: int | None = None
    """Where to continue, if it has stopped early, as after many faults."""
    kept: str = ""
    """The directory of the partition's markers, if it has objects that are kept outside the log."""
    is_done: bool = False
