"""Chooses the brokers that replicate a new partition. A pure, deterministic function.

Goals, in order of priority:

1. A partition has no broker twice and no draining broker, and its first replica, which will lead,
   is on a serving broker. (A broker in a controlled shutdown does not count as serving here.)
2. A partition's replicas are on as many machines as possible, and in as many racks as
   possible, so that one failure does not take them all. A broker without a rack uses its host as
   its rack, so by default each machine is a rack.
3. All serving brokers lead the same number of partitions, give or take one.
4. Replicas are on serving brokers, and different partitions use different combinations of brokers,
   so that a failed broker's load is spread over many.
5. All serving brokers have the same number of the partitions' replicas, give or take one.

Brokers are arranged in a *ring* in which neighbours differ in rack and machine where possible.

    racks  a: 1 4 7    b: 2 5 8    c: 3 6 9          ring  1 2 3 4 5 6 7 8 9

    partition 0:  1  2 3         leaders go round the ring, one step per partition;
    partition 1:  2  3 4         the followers come next on the ring, skipping brokers
    partition 2:  3  4 5         whose rack or machine the partition already uses
    ...
    partition 9:  1  3 5         on the second lap, followers start one step further

``rotation`` is the ring position of the first partition. Callers vary it from topic to topic;
otherwise the same broker would lead every single-partition topic.

An incomplete lap crowds one part of the ring. :mod:`ottla.controller.balancing` then moves
followers to the other part.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from itertools import chain, zip_longest

from ottla.controller.balancing import Holdings, Transfer, even_out
from ottla.model.errors import InvalidReplicationFactorError
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import BrokerImage

Machine = tuple[str, str]
"""Rack and host; two racks may well use the same host names."""


def place(
    brokers: Iterable[BrokerImage],
    *,
    partitions: range,
    replication_factor: int,
    rotation: int,
) -> list[tuple[BrokerId, ...]]:
    """Return the replicas of each partition in ``partitions``, in order of preference.

    The leaders of partitions that are added later continue the pattern, if they are numbered on
    and get the same ``rotation``.

    Raises:
        InvalidReplicationFactorError: below one, above the number of brokers that do not drain,
            or all of those are fenced.
    """
    registered = list(brokers)
    ring = _Ring(broker for broker in registered if not broker.draining)
    draining = len(registered) - len(ring.brokers)
    if replication_factor < 1:
        raise InvalidReplicationFactorError(
            f"a replication factor of {replication_factor} is invalid; it must be at least 1"
        )
    if replication_factor > len(ring.brokers):
        raise InvalidReplicationFactorError(
            f"a replication factor of {replication_factor} needs as many brokers, but only "
            f"{len(ring.brokers)} are registered"
            + (f", not counting {draining} that are draining" if draining else "")
            + "; start more brokers or use fewer replicas"
        )
    leaders = [position for position, broker in enumerate(ring.brokers) if _serves(broker)]
    if not leaders and not any(map(_serves, registered)):  # as when all disks are full
        leaders = [position for position, broker in enumerate(ring.brokers) if not broker.fenced]
    if not leaders:
        raise InvalidReplicationFactorError(
            f"all {len(ring.brokers)} registered brokers are fenced or stopping, so none can lead; "
            "retry when one has started"
        )
    followers = _Followers(Racks(ring.brokers))
    for number in partitions:
        rounds, turn = divmod(rotation + number, len(leaders))
        choice = _Choice(ring, first=leaders[turn], skip=rounds)
        followers.add(choice.replicas(replication_factor))
    even_out(followers.holdings, [ring.brokers[each].broker_id for each in leaders], followers)
    return list(map(tuple, followers.placed))


class Racks:
    """Tells how well replicas are spread over the brokers' racks and machines."""

    def __init__(self, brokers: Iterable[BrokerImage]) -> None:
        self._machines = {broker.broker_id: machine_of(broker) for broker in brokers}
        self._known: dict[frozenset[BrokerId], tuple[int, int]] = {}

    def crowding(self, replicas: Iterable[BrokerId]) -> tuple[int, int]:
        """Return how many pairs of replicas share a machine, and how many a rack."""
        key = frozenset(replicas)
        if key not in self._known:
            machines = [self._machines[replica] for replica in key]
            self._known[key] = _equal_pairs(machines), _equal_pairs(rack for rack, _ in machines)
        return self._known[key]

    def crowding_with(
        self, replicas: Collection[BrokerId], donor: BrokerId | None, receiver: BrokerId
    ) -> tuple[int, int]:
        """Return the crowding if ``receiver`` replaces ``donor``, or is added."""
        return self.crowding([receiver, *(each for each in replicas if each != donor)])

    def allow(self, replicas: Collection[BrokerId], donor: BrokerId, receiver: BrokerId) -> bool:
        """Return whether the replicas are spread at least as well after a move."""
        if receiver in replicas:
            return False
        return self.crowding_with(replicas, donor, receiver) <= self.crowding(replicas)


def _equal_pairs(places: Iterable[object]) -> int:
    return sum(count * (count - 1) // 2 for count in Counter(places).values())


class _Followers:
    """Moves the followers of new partitions; see :class:`~ottla.controller.balancing.Transfers`."""

    def __init__(self, racks: Racks) -> None:
        self._racks = racks
        self.placed: list[list[BrokerId]] = []
        self.holdings = Holdings(Counter())

    def add(self, replicas: Sequence[BrokerId]) -> None:
        name = TopicPartition("", len(self.placed))
        self.placed.append(list(replicas))
        for replica in replicas:
            self.holdings.add(name, replica)

    def allows(self, transfer: Transfer) -> bool:
        name, donor, receiver = transfer
        replicas = self.placed[name.partition]
        return donor != replicas[0] and self._racks.allow(replicas, donor, receiver)

    def cost(self, transfer: Transfer) -> int:
        del transfer  # nothing is stored yet
        return 0

    def perform(self, transfer: Transfer) -> None:
        name, donor, receiver = transfer
        replicas = self.placed[name.partition]
        replicas[replicas.index(donor)] = receiver
        self.holdings.remove(name, donor)
        self.holdings.add(name, receiver)


class _Ring:
    """Brokers in an order in which neighbours differ in rack, and those of a rack in machine."""

    def __init__(self, brokers: Iterable[BrokerImage]) -> None:
        racks: dict[str, dict[str, list[BrokerImage]]] = {}
        for broker in sorted(brokers, key=lambda broker: (machine_of(broker), broker.broker_id)):
            rack, host = machine_of(broker)
            racks.setdefault(rack, {}).setdefault(host, []).append(broker)
        rows = [_interleaved(list(machines.values())) for machines in racks.values()]
        self.brokers = _interleaved(rows)
        self.machines = [machine_of(broker) for broker in self.brokers]
        self.racks = len(racks)
        self.machine_count = len(set(self.machines))


class _Choice:
    """The replicas of one partition while they are chosen, counted by rack and by machine.

    Brokers are positions on the ring.
    """

    def __init__(self, ring: _Ring, *, first: int, skip: int) -> None:
        """Begin with the leader; the walk starts ``skip`` places after its neighbour."""
        self._ring = ring
        self._in_rack: Counter[str] = Counter()
        self._on_machine: Counter[Machine] = Counter()
        self._chosen: list[int] = []
        size = len(ring.brokers)
        others = size - 1
        self._remaining = [(first + 1 + (skip + step) % others) % size for step in range(others)]
        self._take(first)

    def replicas(self, count: int) -> tuple[BrokerId, ...]:
        """Choose until there are ``count``; each the first on the walk that fits."""
        while len(self._chosen) < count:
            best = self._best()
            self._remaining.remove(best)
            self._take(best)
        return tuple(self._ring.brokers[position].broker_id for position in self._chosen)

    def _best(self) -> int:
        """Return the first broker that serves and keeps the spread even.

        Where no such broker is left, the one that disturbs it least.
        """
        for position in self._remaining:
            if _serves(self._ring.brokers[position]) and self._keeps_even(position):
                return position
        return min(self._remaining, key=self._disturbance)

    def _keeps_even(self, position: int) -> bool:
        """Whether the broker's rack and its machine have no more than the emptiest may.

        By the pigeonhole principle: of ``n`` replicas over ``r`` racks, the emptiest rack has at
        most ``n // r``.
        """
        machine = self._ring.machines[position]
        in_rack = self._in_rack[machine[0]]
        return (
            in_rack <= len(self._chosen) // self._ring.racks
            and self._on_machine[machine] <= len(self._chosen) // self._ring.machine_count
        )

    def _disturbance(self, position: int) -> tuple[int, int, bool, bool]:
        machine, broker = self._ring.machines[position], self._ring.brokers[position]
        in_rack = self._in_rack[machine[0]]
        return self._on_machine[machine], in_rack, broker.fenced, broker.shutting_down

    def _take(self, position: int) -> None:
        machine = self._ring.machines[position]
        self._in_rack[machine[0]] += 1
        self._on_machine[machine] += 1
        self._chosen.append(position)


def _serves(broker: BrokerImage) -> bool:
    return not broker.fenced and not broker.shutting_down


def machine_of(broker: BrokerImage) -> Machine:
    """Return where the broker is; what names no rack is in the rack that its host is."""
    return broker.rack or broker.host, broker.host


def _interleaved(rows: Sequence[Sequence[BrokerImage]]) -> list[BrokerImage]:
    """Take one of each row in turn: ``[[a, b], [c]]`` gives ``[a, c, b]``."""
    return [broker for broker in chain(*zip_longest(*rows)) if broker is not None]
