"""Chooses the brokers that replicate a new partition. A pure, deterministic function.

Goals, in order of priority:

1. A partition has no broker twice and no draining broker, and its first replica, which will lead,
   is on a serving broker. (A broker in a controlled shutdown does not count as serving here.)
2. A partition's replicas are on as many machines as possible, and in as many racks as
   possible, so that one failure does not take them all. A broker without a rack uses its host as
   its rack, so by default each machine is a rack.
3. All serving brokers lead the same number of partitions, give or take one.
4. Replicas are on serving brokers.
5. All serving brokers have the same number of the partitions' replicas, give or take one.
6. A leader has few followers, and a failed machine's work goes to all others.

The last goal is that of :mod:`ottla.controller.rings`. Partitions take the brokers of a ring in
turn. If machines have several brokers, the next *cycle* gives each set another leader:

    ring  1 2 3 4 5 6 7 8 9

    partition 0:  1  2 3         partition 3:  2  3 1
    partition 1:  4  5 6         partition 4:  5  6 4
    partition 2:  7  8 9         ...

A broker is skipped if it does not serve, or if the partition already uses its rack or machine.
:mod:`ottla.controller.balancing` then moves followers from the brokers that have got too many.

``rotation`` is the ring position of the first leader. Callers vary it from topic to topic;
otherwise the same broker would lead every single-partition topic.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from math import gcd

from ottla.controller.balancing import Holdings, Transfer, even_out
from ottla.controller.rings import Machine, Rings, machine_of, rings_of
from ottla.model.errors import InvalidReplicationFactorError
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import BrokerImage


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
    usable = {broker.broker_id: broker for broker in registered if not broker.draining}
    draining = len(registered) - len(usable)
    if replication_factor < 1:
        raise InvalidReplicationFactorError(
            f"a replication factor of {replication_factor} is invalid; it must be at least 1"
        )
    if replication_factor > len(usable):
        raise InvalidReplicationFactorError(
            f"a replication factor of {replication_factor} needs as many brokers, but only "
            f"{len(usable)} are registered"
            + (f", not counting {draining} that are draining" if draining else "")
            + "; start more brokers or use fewer replicas"
        )
    leaders = [each for each, broker in usable.items() if _serves(broker)]
    if not leaders and not any(map(_serves, registered)):  # as when all disks are full
        leaders = [each for each, broker in usable.items() if not broker.fenced]
    if not leaders:
        raise InvalidReplicationFactorError(
            f"all {len(usable)} registered brokers are fenced or stopping, so none can lead; "
            "retry when one has started"
        )
    rings = rings_of(registered)
    walks = [_Walk([usable[each] for each in order], set(leaders)) for order in rings.orders]
    followers = _Followers(Racks(usable.values()), rings)
    first_lap, first = divmod(rotation, len(leaders))
    orders = replication_factor * max(1, replication_factor - 1)
    for number in partitions:
        # In a lap, each broker leads once. The second term lets each ring have every order.
        lap = first_lap + number // len(leaders)
        walk = walks[(lap + lap // orders) % len(walks)]
        followers.add(walk.replicas(first, number % len(leaders), lap, replication_factor))
    even_out(followers.holdings, sorted(leaders), followers)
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

    def __init__(self, racks: Racks, rings: Rings) -> None:
        self._racks = racks
        self._rings = rings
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

    def distance(self, transfer: Transfer) -> int:
        name, donor, receiver = transfer
        return self._rings.distance(receiver, set(self.placed[name.partition]) - {donor})

    def perform(self, transfer: Transfer) -> None:
        name, donor, receiver = transfer
        replicas = self.placed[name.partition]
        replicas[replicas.index(donor)] = receiver
        self.holdings.remove(name, donor)
        self.holdings.add(name, receiver)


class _Walk:
    """Chooses the replicas of partitions along one ring."""

    def __init__(self, ring: Sequence[BrokerImage], leaders: Collection[BrokerId]) -> None:
        self._ring = ring
        self._leaders = [place for place, each in enumerate(ring) if each.broker_id in leaders]
        self._machine_count = len(set(map(machine_of, ring)))
        self._has_fixed_sets = self._machine_count < len(ring)
        """Whether replica sets are fixed. With one broker per machine they overlap instead, which
        spreads a failed broker's work."""
        self._rack_count = len({rack for rack, _ in map(machine_of, ring)})

    def replicas(self, first: int, number: int, lap: int, count: int) -> tuple[BrokerId, ...]:
        """Return the replicas of a lap's partition; the first lap begins at leader ``first``."""
        size = len(self._leaders)
        # In a cycle, the partitions cover the ring evenly. A lap has this many cycles.
        cycles = gcd(size, count)
        cycle, start = number // (size // cycles), first + number * count
        if self._has_fixed_sets:  # They begin at multiples of `cycles`, and take turns to lead.
            start, position = start - first % cycles, first % cycles + lap * cycles + cycle
        else:
            start, position = start + cycle, lap
        leader = self._ring[self._leaders[(start + position % count) % size]]
        begin = self._leaders[start % size]
        choice = _Choice(leader, self._rack_count, self._machine_count)
        followers = choice.followers([*self._ring[begin:], *self._ring[:begin]], count - 1)
        # The first follower takes over after a failure, so each one that serves gets its turn.
        turn = lap % max(1, len(followers)) if all(map(_serves, followers)) else 0
        return tuple(each.broker_id for each in (leader, *followers[turn:], *followers[:turn]))


class _Choice:
    """The replicas of one partition while they are chosen, counted by rack and by machine."""

    def __init__(self, leader: BrokerImage, rack_count: int, machine_count: int) -> None:
        self._leader = leader
        self._rack_count = rack_count
        self._machine_count = machine_count
        self._in_rack: Counter[str] = Counter()
        self._on_machine: Counter[Machine] = Counter()
        self._take(leader)

    def followers(self, walk: Sequence[BrokerImage], count: int) -> list[BrokerImage]:
        """Choose each as the first of ``walk`` that serves and keeps the spread even.

        Where no such broker is left, the one that disturbs it least.
        """
        remaining = {each.broker_id: each for each in walk if each is not self._leader}
        chosen = []
        for _ in range(count):
            fitting = (each for each in remaining.values() if self._fits(each))
            best = next(fitting, None) or min(remaining.values(), key=self._disturbance)
            self._take(remaining.pop(best.broker_id))
            chosen.append(best)
        return chosen

    def _fits(self, broker: BrokerImage) -> bool:
        """Whether the broker serves, and its rack and machine have no more than the emptiest may.

        By the pigeonhole principle: of ``n`` replicas over ``r`` racks, the emptiest rack has at
        most ``n // r``.
        """
        machine, count = machine_of(broker), self._in_rack.total()
        return (
            _serves(broker)
            and self._in_rack[machine[0]] <= count // self._rack_count
            and self._on_machine[machine] <= count // self._machine_count
        )

    def _disturbance(self, broker: BrokerImage) -> tuple[int, int, bool, bool]:
        machine = machine_of(broker)
        in_rack = self._in_rack[machine[0]]
        return self._on_machine[machine], in_rack, broker.fenced, broker.shutting_down

    def _take(self, broker: BrokerImage) -> None:
        machine = machine_of(broker)
        self._in_rack[machine[0]] += 1
        self._on_machine[machine] += 1


def _serves(broker: BrokerImage) -> bool:
    return not broker.fenced and not broker.shutting_down
