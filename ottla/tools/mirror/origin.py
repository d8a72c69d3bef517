"""What a copy remembers of its source, and whether the source still continues it. No I/O.

A partition is read only from a leader whose epoch is stored here, so the copy is a prefix of that
leader's log. Before a later leader is read, it is asked where the stored epoch ends in its own log.
If that is before the copy's end, the source has lost records that the copy has.
"""

import re
from collections.abc import Mapping
from enum import Enum
from itertools import zip_longest
from typing import Final
from uuid import UUID

import msgspec
from msgspec import Struct

from ottla.model.replacing import replace
from ottla.tools.mirror.source import Bounds

NO_EPOCH: Final = -1


class Stop(Enum):
    """Why a partition can never be continued."""

    DIVERGED = "diverged"
    RECREATED = "recreated"
    OLD_FORMAT = "old_format"

    @property
    def text(self) -> str:
        """The cause and the remedy."""
        if self is Stop.OLD_FORMAT:
            return (
                "the source has records in a format from before Kafka 0.11; delete them there, "
                "then delete the copy so that it is copied again, or copy the topic with "
                "MirrorMaker (docs/migration.md)"
            )
        return (
            f"{_CAUSES[self]}; delete the copy so that it is copied again, or keep what it "
            "has with a forced promotion"
        )


_CAUSES: Final = {
    Stop.DIVERGED: "the source diverged: it has truncated records that were already copied",
    Stop.RECREATED: "the source's topic was deleted and recreated",
}

_FORMER_STOP: Final = "expired"
"""Release 0.6.0 stored this if the source had deleted uncopied records. Such a copy continues."""


class Options(Struct, frozen=True, omit_defaults=True):
    """The options of the mirror that was started last. A promotion has the same options."""

    registry: str = ""
    """The URL of the source's schema registry."""
    groups: tuple[str, ...] = ()
    """The expressions that select groups by their whole names; none selects all groups."""
    topics: tuple[str, ...] | None = None
    """The expressions that select topics by their whole names; none selects all topics. The value
    is ``None`` if they were not recorded, as in release 0.6.0.
    """

    def has_group(self, name: str) -> bool:
        """Whether a group's offsets are copied."""
        return not self.groups or any(re.fullmatch(each, name) for each in self.groups)


DEFAULT_OPTIONS: Final = Options()


class Origin(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The value of ``mirror.source.id``. It is in the metadata log, so it changes rarely."""

    cluster_id: str
    topic_id: UUID
    options: Options = DEFAULT_OPTIONS
    epochs: tuple[int, ...] = ()
    """The epoch of the source's leader from which each partition may be read."""
    stops: Mapping[Stop, tuple[int, ...]] = {}
    """The partitions that were stopped for each reason."""
    complete_ms: int = 0
    """The copy has every tombstone that the source had at this time."""
    may_lack_tombstones: bool = False

    @classmethod
    def parse(cls, text: str) -> Origin | None:
        """Return ``None`` for text that no mirror wrote."""
        try:
            fields = msgspec.json.decode(text, type=dict[str, object])
            if isinstance(stops := fields.get("stops"), dict):
                stops.pop(_FORMER_STOP, None)
            return msgspec.convert(fields, cls)
        except msgspec.DecodeError:
            return None

    @property
    def text(self) -> str:
        """What :meth:`parse` reads."""
        return msgspec.json.encode(self).decode()

    def epoch_of(self, partition: int) -> int:
        """Return the epoch of the last leader that the partition was read from."""
        return self.epochs[partition] if partition < len(self.epochs) else NO_EPOCH

    def stop_of(self, partition: int) -> Stop | None:
        """Return why a partition is stopped, if it is."""
        return next((stop for stop, numbers in self.stops.items() if partition in numbers), None)

    def with_findings(self, epochs: Mapping[int, int], stops: Mapping[int, Stop]) -> Origin:
        """Add epochs and stops, by partition. An epoch never falls, and the first stop stays."""
        listed = [epochs.get(number, NO_EPOCH) for number in range(max(epochs, default=-1) + 1)]
        first = {**stops, **self._stop_by_partition()}
        return replace(
            self,
            epochs=tuple(map(max, zip_longest(self.epochs, listed, fillvalue=NO_EPOCH))),
            stops={
                stop: tuple(sorted(number for number, its in first.items() if its is stop))
                for stop in Stop
                if stop in first.values()
            },
        )

    def merged(self, other: Origin) -> Origin:
        """Add what another mirror, or an earlier read, knows of the same copy."""
        return replace(
            self.with_findings(dict(enumerate(other.epochs)), other._stop_by_partition()),
            complete_ms=max(self.complete_ms, other.complete_ms),
            may_lack_tombstones=self.may_lack_tombstones or other.may_lack_tombstones,
        )

    def _stop_by_partition(self) -> dict[int, Stop]:
        return {number: stop for stop, numbers in self.stops.items() for number in numbers}


def stop_at(copied_end: int, bounds: Bounds, epoch_end: int) -> Stop | None:
    """Return why the source does not continue a copy. Any source continues an empty one.

    ``epoch_end`` is where the stored epoch ends in the leader's log, or negative if it cannot tell.
    It takes precedence: a log that was truncated may have grown past the copy's end again.
    A source that starts beyond the copy's end continues it; see :mod:`ottla.tools.mirror.copier`.
    """
    return Stop.DIVERGED if copied_end > (bounds.end if epoch_end < 0 else epoch_end) else None
