"""Decides whether a broker's metadata is *stale*: other brokers lead what it shows as its own.

A broker whose heartbeats get no responses, or show metadata that it has not applied, asks its peers
for its *standing* in theirs. Either of these then makes its metadata stale:

* *Known*: in a peer's newer metadata, the broker is fenced, or newly demoted.
* *Presumed*: its session has expired, no peer responds, and the silent voters are a majority, which
  may have replaced it. Their machines may also be off, so it must go on serving reads.

A peer that refuses connections is not silent: it is down, and has no vote. So metadata is not stale
while it merely lags, while no broker has a controller, or after the other brokers have crashed.

Time is counted in rounds of asking, so a pause of this broker is not the silence of others.
"""

from collections import Counter
from collections.abc import Collection, Iterable
from enum import Enum
from typing import Final

from msgspec import Struct

from ottla.controller.raft.elections import is_majority
from ottla.model.ids import NO_METADATA, BrokerId, MetadataOffset
from ottla.model.image import ClusterImage

SILENT_ROUNDS: Final = 5
"""A peer is silent after so many rounds without a response."""

EXPIRED_ROUNDS: Final = 2
"""Rounds without the lease, in which a controller elsewhere elects the new leaders."""


class Standing(Struct, frozen=True):
    """A broker's state in the metadata of a peer."""

    metadata_offset: MetadataOffset = NO_METADATA
    is_fenced: bool = False
    is_demoted: bool = False

    @classmethod
    def of(cls, broker_id: BrokerId, image: ClusterImage) -> Standing:
        """Return the standing of a broker in ``image``."""
        broker = image.brokers.get(broker_id)
        if broker is None:
            return cls(image.metadata_offset, is_fenced=True)
        return cls(image.metadata_offset, broker.fenced, broker.demotion is not None)


class NoResponse(Enum):
    """Why a peer did not report a standing."""

    REFUSED = "refused"
    SILENT = "silent"


class Staleness(Struct, frozen=True):
    """Why a broker's metadata is stale."""

    reason: str
    is_known: bool


PRESUMED: Final = Staleness(
    "no other broker responds, so this one cannot know the current leaders", is_known=False
)


class StalenessJudge:
    """Judges one period of doubt."""

    def __init__(self) -> None:
        self._responses: dict[BrokerId, Standing | NoResponse] = {}
        self._silent_rounds: Counter[BrokerId] = Counter()
        self._expired_rounds = 0
        self._known: tuple[MetadataOffset, Staleness] | None = None
        """The offset that has the new leaders, and the verdict until it is applied."""

    def responded(self, peer: BrokerId, response: Standing | NoResponse) -> None:
        """Take the result of asking a peer."""
        if response is not NoResponse.SILENT:
            self._responses[peer], self._silent_rounds[peer] = response, 0

    def round_ended(self, asked: Iterable[BrokerId], *, holds_lease: bool) -> None:
        """Count a round, in which these peers were asked or awaited; a response resets that."""
        self._silent_rounds.update(asked)
        self._expired_rounds = 0 if holds_lease else self._expired_rounds + 1

    def verdict(self, own: Standing, voters: Collection[BrokerId]) -> Staleness | None:
        """Return why the metadata in which this broker has the standing ``own`` is stale."""
        silent = {peer for peer, rounds in self._silent_rounds.items() if rounds >= SILENT_ROUNDS}
        standings = {
            peer: response
            for peer, response in self._responses.items()
            if peer not in silent and isinstance(response, Standing)
        }
        if not standings:
            could_elect = is_majority(len(silent.intersection(voters)), len(voters))
            return PRESUMED if could_elect and self._expired_rounds >= EXPIRED_ROUNDS else None
        newer = {p: s for p, s in standings.items() if s.metadata_offset > own.metadata_offset}
        if not newer:
            return None
        # A demotion's new leaders follow it in later entries. So a verdict lasts until the peer's
        # offset is applied, although this broker may know of its demotion earlier.
        if self._known is None or self._known[0] <= own.metadata_offset:
            self._known = _replaced(own, newer)
        return None if self._known is None else self._known[1]


def _replaced(
    own: Standing, newer: dict[BrokerId, Standing]
) -> tuple[MetadataOffset, Staleness] | None:
    for peer, standing in sorted(newer.items()):
        if standing.is_fenced or (standing.is_demoted and not own.is_demoted):
            state = "fenced" if standing.is_fenced else "demoted"
            reason = f"broker {peer} has newer metadata, in which this broker is {state}"
            return standing.metadata_offset, Staleness(reason, is_known=True)
    return None
