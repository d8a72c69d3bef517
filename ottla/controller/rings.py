"""Arranges brokers in rings, on which the replicas of a partition are neighbours. Pure.

A round costs a message and a sync per follower, however few records it has. So a leader should
have few followers, and the partitions of a broker should share their other replicas. Brokers of one
machine fail together, so mixing them would protect against nothing.

A ring has the first broker of each machine, then the second of each, and so on:

    machines  a: 1 2 3 4    b: 5 6 7 8    c: 9 10 11 12
    ring      1 5 9   2 6 10   3 7 11   4 8 12

The work of a failed *machine* should still be spread over all others. With more than five machines,
the order therefore changes along the ring, so that machines meet new neighbours. If they have too
few brokers for that, there are several rings.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Sequence
from functools import lru_cache
from typing import Final

from ottla.model.ids import BrokerId
from ottla.model.image import BrokerImage

Machine = tuple[str, str]
"""Rack and host; two racks may well use the same host names."""

USUAL_REPLICAS: Final = 3
"""Rings are built for sets of this size, and serve all others too."""

RINGS_MAX: Final = 8
"""Enough for each of a dozen machines with one broker to meet all others."""


def machine_of(broker: BrokerImage) -> Machine:
    """Return where the broker is; what names no rack is in the rack that its host is."""
    return broker.rack or broker.host, broker.host


class Rings:
    """The rings of the brokers that may get replicas; see :func:`rings_of`."""

    def __init__(self, brokers: Sequence[tuple[Machine, BrokerId]]) -> None:
        by_machine: dict[Machine, list[BrokerId]] = {}
        for machine, broker in brokers:
            by_machine.setdefault(machine, []).append(broker)
        self.shares_machines: Final = len(by_machine) < len(brokers)
        """Whether any machine has several brokers."""
        met: set[frozenset[Machine]] = set()
        self.orders: Final = [_ring(by_machine, met)]
        while len(self.orders) < RINGS_MAX:
            met_count, ring = len(met), _ring(by_machine, met)
            if len(met) == met_count:
                break
            self.orders.append(ring)
        self._places = [{broker: at for at, broker in enumerate(ring)} for ring in self.orders]

    def distance(self, broker: BrokerId, others: Collection[BrokerId]) -> int:
        """Return the steps from ``broker`` to the farthest of ``others``, on the best ring.

        With one broker per machine, every other broker counts as a neighbour.
        """
        if not self.shares_machines:
            return 0
        return min(_farthest(places, broker, others) for places in self._places)


def rings_of(brokers: Iterable[BrokerImage]) -> Rings:
    """Return the rings of the brokers that do not drain."""
    placed = ((machine_of(each), each.broker_id) for each in brokers if not each.draining)
    return _remembered_rings(tuple(sorted(placed)))


_remembered_rings: Final = lru_cache(maxsize=4)(Rings)


def _ring(
    by_machine: dict[Machine, list[BrokerId]], met: set[frozenset[Machine]]
) -> list[BrokerId]:
    """Return a ring, and add the pairs of machines that share a set on it to ``met``."""
    size = sum(map(len, by_machine.values()))
    has_disjoint_sets = size > len(by_machine) and size % USUAL_REPLICAS == 0
    taken: Counter[Machine] = Counter()
    machines: list[Machine] = []

    def partners() -> list[Machine]:
        """Return those that share a set with the next one."""
        count = len(machines) % USUAL_REPLICAS if has_disjoint_sets else USUAL_REPLICAS - 1
        return machines[-count:] if count else []

    def unsuitability(machine: Machine) -> tuple[float, int, int, int]:
        recent = machines[1 - USUAL_REPLICAS :]
        return (
            (taken[machine] + 0.5) / len(by_machine[machine]),  # spreads its brokers evenly
            recent.count(machine),
            sum(rack == machine[0] for rack, _ in recent),
            sum(frozenset((machine, other)) in met for other in partners()),
        )

    ring = []
    for _ in range(size):
        machine = min(by_machine, key=unsuitability)
        met.update(frozenset((machine, other)) for other in partners() if other != machine)
        ring.append(by_machine[machine][taken[machine]])
        machines.append(machine)
        taken[machine] += 1
    return ring


def _farthest(places: dict[BrokerId, int], broker: BrokerId, others: Iterable[BrokerId]) -> int:
    size, place = len(places), places.get(broker, 0)
    steps = [abs(places[each] - place) for each in others if each in places]
    return max((min(each, size - each) for each in steps), default=0)
