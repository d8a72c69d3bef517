"""What the machines of a cluster agree on: the time, and the settings by which data is deleted.

A broker's clock and its configuration file are one machine's view, and nothing irreversible may
follow from that. So every broker sends its :class:`BrokerView` with its heartbeats, gets those of
the others in the responses, and counts the votes itself. Each machine has one vote.

There is one rule for time: it is the latest time that a majority of the clocks has passed. If too
few clocks are heard to tell which that is, a broker knows only :class:`Bounds`. It deletes and
delivers by the earlier bound, and writes the later one into timestamps, so nothing happens early.

The bounds are held as distances from this broker's monotonic clock, and move only when a majority
of the clocks is beyond them. So they stay valid while peers are down, and no single clock can move
them. A broker that has just started takes the time of a peer that already has one.

If all clocks jump together, as those of a single machine do, no peer can tell whether that is a
correction. The jump is followed, but deletions go by the earlier time for a while.

Nothing here is stored: a broker that starts has no confirmation, and deletes nothing until it has.
"""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from msgspec import Struct

from ottla.model.delays import Delays
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.limits import CLOCK_TOLERANCE_MS

JUMP_MS: Final = 24 * 3_600_000
"""A larger step of the confirmed time postpones deletions. A night's sleep of a laptop does not."""


class BrokerView(NamedTuple):
    """What one broker reads from its own machine."""

    broker_id: BrokerId
    clock_ms: int | None
    """The broker's wall clock minus the controller's monotonic clock; ``None`` if not measured."""
    is_confirmed: bool
    """Whether that clock shows the time that this broker has had confirmed."""
    settings: Mapping[str, str]
    """The settings that its peers must confirm; see
    :func:`ottla.common.config.brokers.keeping.keeping_settings`.
    """
    delays: Delays | None = None
    """The broker's delays, for :mod:`ottla.controller.degradation`; ``None`` if it measures none.
    """


class Electorate(Struct, frozen=True, kw_only=True):
    """The brokers whose views count, and their machines."""

    me: BrokerId
    machines: Mapping[BrokerId, str | BrokerId]
    needed: int
    """The number of machines that must be heard."""

    @classmethod
    def of(cls, image: ClusterImage, *, me: BrokerId, voters: Collection[BrokerId]) -> Electorate:
        """Return all brokers that can report a view, whether or not they are running.

        A majority of the voters is needed, because that many are running whenever there is a
        controller, and two machines if the cluster has them.
        """
        # A restored broker that has never started has no host.
        registered = {each.broker_id: each for each in image.brokers.values() if each.host}
        # A voter that has not registered yet is waited for.
        members = {me, *voters, *registered}
        hosts = {each: registered[each].host for each in members if each in registered}
        if len(set(hosts.values())) == 1:
            hosts = {}  # One name may stand for several machines, as behind a proxy.
        machines: dict[BrokerId, str | BrokerId] = {
            each: hosts.get(each, each) for each in sorted(members)
        }
        voting = {machines[each] for each in voters if each in machines}
        # Without the second term, a sole voter would confirm its own wrong clock.
        needed = max(len(voting) // 2 + 1, min(2, len(set(machines.values()))))
        return cls(me=me, machines=machines, needed=needed)

    def votes[Vote](self, by_broker: Mapping[BrokerId, Vote]) -> list[Vote]:
        """Return one value per machine; this broker speaks for its own."""
        by_machine: dict[str | BrokerId, Vote] = {}
        for broker_id in (self.me, *self.machines):
            if broker_id in by_broker:
                by_machine.setdefault(self.machines[broker_id], by_broker[broker_id])
        return list(by_machine.values())


class Bounds(NamedTuple):
    """The offsets between which the time lies. An *offset* is a wall time less a monotonic time."""

    earliest_ms: int
    latest_ms: int

    @classmethod
    def of_majority(cls, offsets: list[int], needed: int) -> Bounds | None:
        """Return the last offset that most clocks have passed, and the first that most have not."""
        if len(offsets) < needed:
            return None
        ordered, majority = sorted(offsets), max(needed, len(offsets) // 2 + 1)
        return cls(ordered[-majority], ordered[majority - 1])

    @property
    def are_close(self) -> bool:
        """Whether they show the same time."""
        return agree(self.earliest_ms, self.latest_ms)

    def nearest_ms(self, offset_ms: int) -> int:
        """Return the offset between them that is nearest to this one."""
        return min(max(offset_ms, self.earliest_ms), self.latest_ms)

    def moved_into(self, other: Bounds) -> Bounds:
        """Return them after the least move that puts both between the ``other`` bounds."""
        return Bounds(other.nearest_ms(self.earliest_ms), other.nearest_ms(self.latest_ms))

    def allow(self, other: Bounds) -> bool:
        """Return whether the ``other`` bounds are between these, or nearly so."""
        return all(agree(each, self.nearest_ms(each)) for each in other)


class _Proposal(NamedTuple):
    bounds: Bounds
    since_ms: int


class _Since(NamedTuple):
    offset_ms: int
    since_ms: int


class AgreedTime:
    """The confirmed time of one broker."""

    def __init__(self, *, settle_ms: int, jump_delay_ms: int) -> None:
        """Begin without a confirmation.

        A majority must last for ``settle_ms`` to make the time jump. That is longer than a view is
        passed on, so that two machines that are wrong in turn never make a majority.
        """
        self._settle_ms = settle_ms
        self.jump_delay_ms = jump_delay_ms
        self.bounds: Bounds | None = None
        self._proposed: _Proposal | None = None
        """Another time that a majority has."""
        self._before_jump: _Since | None = None
        """The time that held before the last jump."""

    def count(
        self,
        offsets: Mapping[BrokerId, int],
        electorate: Electorate,
        *,
        confirmed: Collection[BrokerId],
        now_ms: int,
    ) -> None:
        """Count the clocks that were just heard; those of ``confirmed`` have been confirmed."""
        majority = Bounds.of_majority(electorate.votes(offsets), electorate.needed)
        known = self.bounds or majority
        vouched = [offsets[each] for each in confirmed if each in offsets]
        if vouched and not (known and known.are_close):
            of_peers = Bounds(min(vouched), max(vouched))
            known = of_peers.moved_into(known or of_peers)
        if known is None or majority is None:
            self.bounds, self._proposed = known, None
            return
        moved = known.moved_into(majority)
        if known.allow(moved):
            self.bounds, self._proposed = moved, None
        # A lone machine has no views of others that could be outdated, so it need not wait.
        elif electorate.needed == 1 or self._has_settled(moved, now_ms):
            self._note_step(known.earliest_ms, moved.earliest_ms, now_ms)
            self.bounds, self._proposed = moved, None

    def postponed_ms(self, now_ms: int) -> int:
        """Return for how much longer deletions go by the time before a jump ahead, or 0."""
        before = self._before_jump
        # After a jump back, the present time is the one that keeps more.
        if before is None or self.bounds is None or self.bounds.earliest_ms < before.offset_ms:
            return 0
        return max(0, before.since_ms + self.jump_delay_ms - now_ms)

    @property
    def offset_before_jump_ms(self) -> int:
        """The offset by which deletions go while they are postponed."""
        assert self._before_jump is not None, "there was no jump"
        return self._before_jump.offset_ms

    def _has_settled(self, bounds: Bounds, now_ms: int) -> bool:
        if self._proposed is None or not self._proposed.bounds.allow(bounds):
            self._proposed = _Proposal(bounds, now_ms)
        return now_ms - self._proposed.since_ms >= self._settle_ms

    def _note_step(self, old_ms: int, new_ms: int, now_ms: int) -> None:
        """Remember the time before a jump in either direction, so that its correction is none."""
        if abs(new_ms - old_ms) <= JUMP_MS:
            return
        before = self._before_jump
        # The time between two jumps was never trusted, so both are measured from before the first.
        if before is not None and now_ms < before.since_ms + self.jump_delay_ms:
            old_ms = before.offset_ms
        self._before_jump = _Since(old_ms, now_ms) if abs(new_ms - old_ms) > JUMP_MS else None


def agree(one_ms: int, other_ms: int) -> bool:
    """Return whether two clocks show the same time."""
    return abs(one_ms - other_ms) <= CLOCK_TOLERANCE_MS
