"""Places outside the brokers to which Ottla copies records, and which must apply erasures too.

Each reports to the cluster how many erasures it has applied. An erasure is not done until all that
may have its records have applied it, so one that is stopped or unreachable shows in the status.
"""

import re
from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from ottla.model.erasures import Erasure
from ottla.model.errors import InvalidRequestError

COPIES_MAX: Final = 10_000
NAME_CHARACTERS_MAX: Final = 1_000
TOPICS_PER_COPY_MAX: Final = 3_000
"""With names of the greatest length, a copy still fits into one entry of the metadata log."""
COPY_TOPICS_MAX: Final = 200_000
"""The topics of all copies together."""

_ID: Final = re.compile(r"[A-Za-z0-9_-]{16,64}")


class CopyKind(Enum):
    """What keeps a copy."""

    UNKNOWN = 0
    BACKUPS = 1
    """A location of backups, which has all topics."""
    LOADER = 2
    APPLICATION = 3
    """The local state of one instance of a stream application."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ExternalCopy:
    """One such place, as it has last reported."""

    copy_id: str = field(repr=False)
    """Random, and stored with the copy's data. Knowing it proves access to that data."""
    kind: CopyKind
    name: str
    """How an operator finds it. Copies may share a name."""
    topics: tuple[str, ...] = ()
    """Those from which it may have records; none for backups."""
    erasures_applied: int = 0
    """How many of the cluster's erasures, oldest first, it has applied."""

    def needs(self, erasure: Erasure) -> bool:
        """Return whether it must apply an erasure. Only backups have derived topics."""
        if self.kind is CopyKind.BACKUPS:
            return True
        names = {topic.name for topic in erasure.named_topics}
        return not erasure.parent_id and not names.isdisjoint(self.topics)

    def check(self) -> None:
        """Raise :exc:`InvalidRequestError` if it is incomplete or too large."""
        if not _ID.fullmatch(self.copy_id):
            problem = "has no valid id; specify 16 to 64 random letters, digits, '_' and '-'"
        elif self.kind is CopyKind.UNKNOWN:
            problem = "has no kind; specify one"
        elif not 0 < len(self.name) <= NAME_CHARACTERS_MAX:
            problem = f"has no valid name; specify 1 to {NAME_CHARACTERS_MAX} characters"
        elif (self.kind is CopyKind.BACKUPS) == bool(self.topics):
            problem = "has the wrong topics; specify none for backups, and otherwise at least one"
        elif len(self.topics) > TOPICS_PER_COPY_MAX:
            problem = f"has {len(self.topics)} topics; specify at most {TOPICS_PER_COPY_MAX}"
        else:
            return
        raise InvalidRequestError(f"the copy {self.name[:100]!r} {problem}")


@dataclass(frozen=True, slots=True, kw_only=True)
class PendingErasures:
    """The erasures that a copy needs, from some number on."""

    erasures: tuple[Erasure, ...]
    """Oldest first."""
    end: int
    """What the copy reports as ``erasures_applied`` when it has applied these and earlier ones."""
    has_more: bool
    cluster_id: str
    """A count means nothing in another cluster, not even in a restored one."""
