"""Evens out what brokers hold, which is either replicas or leaderships. Pure.

A broker's work depends on *which* partitions it holds: equal totals are worthless if one broker has
the busy topic and another the idle one. So there are three measures, in this order:

1. *Each topic*. The partitions of one topic are about equally busy, so no broker keeps two more of
   them than another.
2. *Weight*, which stands for bytes. It spreads the topics that have few partitions, and partitions
   of unequal size.
3. *Totals*, because even an idle partition costs files and memory.

Every transfer improves one measure and worsens no earlier one. So the search ends, and a second
search on its result finds nothing.

A broker that holds too much may have nothing that the emptiest broker is allowed to take. A *path*
then leads through others: each takes one partition, and passes on another.

Each measure first tries the transfers that keep a partition's replicas close to each other
(:mod:`ottla.controller.rings`), and then those that reach further.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import islice
from math import inf
from typing import Final, NamedTuple, Protocol

from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.limits import MIB

SMALL_BYTES: Final = MIB
"""Sizes up to this, and differences between brokers, say nothing about the load."""

SMALL_SHARE_OF_MEAN: Final = 0.1
"""A partition is also small if it has at most this share of the mean size."""

UNEVEN_SHARE: Final = 0.1
"""Weights are evened out if a transfer would gain more than this share of a broker's mean."""

EVEN_SHARE: Final = 0.05
"""Transfers then continue down to this gain, so that ordinary growth causes no further ones."""

CANDIDATES_MAX: Final = 16
"""The partitions that are compared for one transfer. This keeps the search linear."""


REACHES: Final = (2, 4, 8, inf)
"""The distances on a ring that a measure allows, one after another."""


class Transfer(NamedTuple):
    """One partition's replica, or its leadership, goes to another broker."""

    name: TopicPartition
    donor: BrokerId
    receiver: BrokerId


class Transfers(Protocol):
    """What a transfer means, and which ones are possible."""

    def allows(self, transfer: Transfer) -> bool:
        """Return whether the transfer may be made."""

    def cost(self, transfer: Transfer) -> int:
        """Return a number that is lower for transfers that disturb the cluster less."""

    def distance(self, transfer: Transfer) -> int:
        """Return how far the receiver is from the partition's other replicas."""

    def perform(self, transfer: Transfer) -> None:
        """Make the transfer, also in the :class:`Holdings`."""


def weights_of(sizes: Mapping[TopicPartition, int]) -> Counter[TopicPartition]:
    """Return the bytes by which each partition exceeds a small one.

    Subtracting the limit, rather than comparing with it, avoids a jump when a partition passes it.
    """
    mean_bytes = sum(sizes.values()) / max(1, len(sizes))
    small_bytes = max(SMALL_BYTES, int(mean_bytes * SMALL_SHARE_OF_MEAN))
    return Counter({name: max(0, size - small_bytes) for name, size in sizes.items()})


class Holdings:
    """The partitions that each broker holds, by the three measures."""

    def __init__(self, weights: Counter[TopicPartition]) -> None:
        self.weights = weights
        self.weight: Counter[BrokerId] = Counter()
        self.total: Counter[BrokerId] = Counter()
        # The innermost dictionaries are sets that keep their order, so plans are repeatable.
        self._held: dict[BrokerId, dict[str, dict[TopicPartition, None]]] = defaultdict(dict)

    def add(self, name: TopicPartition, broker: BrokerId) -> None:
        """Count a partition for a broker."""
        self._held[broker].setdefault(name.topic, {})[name] = None
        self.weight[broker] += self.weights[name]
        self.total[broker] += 1

    def remove(self, name: TopicPartition, broker: BrokerId) -> None:
        """Stop counting a partition for a broker."""
        topics = self._held[broker]
        del topics[name.topic][name]
        if not topics[name.topic]:
            del topics[name.topic]
        self.weight[broker] -= self.weights[name]
        self.total[broker] -= 1

    def topics(self, broker: BrokerId) -> Collection[str]:
        """Return the topics of which the broker holds a partition."""
        return self._held[broker].keys()

    def of_topic(self, topic: str, broker: BrokerId) -> Collection[TopicPartition]:
        """Return the partitions of one topic that the broker holds."""
        return self._held[broker].get(topic, ())

    def load(self, topic: str, broker: BrokerId) -> tuple[int, int, int, BrokerId]:
        """Return a key that sorts brokers from the best receiver of a topic to its best donor."""
        return len(self.of_topic(topic, broker)), self.weight[broker], self.total[broker], broker

    def surplus(self, donor: BrokerId, receiver: BrokerId) -> Iterator[TopicPartition]:
        """Return the donor's partitions whose transfer leaves their topic as even as it is."""
        for topic, names in self._held[donor].items():
            if len(names) > len(self.of_topic(topic, receiver)):
                yield from names


def even_out(holdings: Holdings, brokers: Sequence[BrokerId], transfers: Transfers) -> None:
    """Make transfers between ``brokers`` until none improves a measure."""
    if len(brokers) < _WORTH_A_TRANSFER:
        return
    searches = [_Search(holdings, brokers, transfers, reach) for reach in REACHES]
    measures = _Search.spread_topics, _Search.spread_weight, _Search.spread_totals
    # A transfer can make one possible that an earlier pass has ruled out. The list runs them all.
    while any([measure(search) for measure in measures for search in searches]):  # noqa: C419
        pass


_WORTH_A_TRANSFER: Final = 2
"""The least difference worth a transfer. With one, a transfer would only exchange who has more."""

type _Path = list[Transfer]
type _Pairs = set[tuple[BrokerId, BrokerId]]


class _Search:
    """One pass per measure. Each returns whether it has made a transfer."""

    def __init__(
        self, holdings: Holdings, brokers: Sequence[BrokerId], transfers: Transfers, reach: float
    ) -> None:
        self._reach = reach
        self._holdings = holdings
        self._weights = holdings.weights
        self._weight = holdings.weight
        self._brokers = brokers
        self._transfers = transfers

    # --- Counts ---

    def spread_topics(self) -> bool:
        holdings = self._holdings
        spread = [
            self._spread_count(partial(holdings.load, topic), partial(self._of_topic, topic))
            for topic in sorted({t for broker in self._brokers for t in holdings.topics(broker)})
        ]
        return any(spread)

    def spread_totals(self) -> bool:
        total = self._holdings.total
        return self._spread_count(lambda b: (total[b], self._weight[b], b), self._harmless)

    def _of_topic(self, topic: str, donor: BrokerId, _: BrokerId) -> Iterable[TopicPartition]:
        return self._holdings.of_topic(topic, donor)

    def _harmless(self, donor: BrokerId, receiver: BrokerId) -> Iterable[TopicPartition]:
        """Return the partitions whose transfer worsens neither topics nor weights."""
        # With a heavier one, the receiver would end up heavier than the donor was.
        gap = max(0, self._weight[donor] - self._weight[receiver])
        return (n for n in self._holdings.surplus(donor, receiver) if self._weights[n] <= gap)

    def _spread_count(
        self,
        load: Callable[[BrokerId], tuple[int, ...]],
        offered: Callable[[BrokerId, BrokerId], Iterable[TopicPartition]],
    ) -> bool:
        """Even out the first number of ``load``, with the partitions that donors offer."""
        # A pair that had nothing to transfer is not searched again in this pass, which keeps it
        # fast. If another transfer changes that, the next pass finds it.
        exhausted: _Pairs = set()

        def extend(path: _Path, donor: BrokerId, receiver: BrokerId) -> Transfer | None:
            if (donor, receiver) in exhausted:
                return None
            names = _not_on(path, offered(donor, receiver))
            if (transfer := self._best(names, donor, receiver)) is None:
                exhausted.add((donor, receiver))
            return transfer

        mean = sum(load(each)[0] for each in self._brokers) / len(self._brokers)

        def is_complete(path: _Path) -> bool:
            # The brokers in between take one and give one, so only the two ends change.
            most, least = load(path[0].donor)[0], load(path[-1].receiver)[0]
            if most - least < _WORTH_A_TRANSFER:
                return False
            if self._reach == inf or (cost := sum(map(self._transfers.cost, path))) <= 0:
                return True
            # Staying close is worth no further copy, neither on the path nor to pass this one on.
            return cost == 1 and least < mean <= most - 1

        donors, has_transferred = set(self._brokers), False
        while donors:
            donor, receivers = max(donors, key=load), sorted(self._brokers, key=load)
            if load(donor)[0] - load(receivers[0])[0] < _WORTH_A_TRANSFER:
                break
            if self._perform(_shortest_path(donor, receivers, extend, is_complete)):
                has_transferred = True
            else:
                donors.remove(donor)
        return has_transferred

    # --- Weight ---

    def spread_weight(self) -> bool:
        """Begin only for a large gain, and then go on for smaller ones; see :data:`EVEN_SHARE`."""
        mean = sum(self._weight[broker] for broker in self._brokers) / len(self._brokers)
        if not self._perform(self._relief(max(SMALL_BYTES, mean * UNEVEN_SHARE), set())):
            return False
        exhausted: _Pairs = set()
        while self._perform(self._relief(max(SMALL_BYTES, mean * EVEN_SHARE), exhausted)):
            pass
        return True

    def _relief(self, gain: float, exhausted: _Pairs) -> _Path:
        """Return transfers after which a broker is lighter, and no other takes its place.

        Brokers that become heavier stay more than ``gain`` below the donor's present weight.
        """
        receivers = sorted(self._brokers, key=lambda broker: (self._weight[broker], broker))
        for donor in reversed(receivers):
            for receiver in receivers:
                room = self._weight[donor] - gain - self._weight[receiver]
                if room > 0 and (donor, receiver) not in exhausted:
                    # Cheapest first: one transfer, then two, and a relay only if no pair has
                    # either.
                    found = self._single(donor, receiver, room) or self._swap(donor, receiver, room)
                    if found:
                        return found
                    exhausted.add((donor, receiver))
        relays = (self._relay(donor, receivers, gain) for donor in reversed(receivers))
        return next(filter(None, relays), [])

    def _single(self, donor: BrokerId, receiver: BrokerId, room: float) -> _Path:
        names = (n for n in self._holdings.surplus(donor, receiver) if 0 < self._weights[n] < room)
        transfer = self._best(names, donor, receiver)
        return [transfer] if transfer else []

    def _swap(self, donor: BrokerId, receiver: BrokerId, room: float) -> _Path:
        """Exchange a partition for one of the same topic that has at most half its weight."""
        for topic in self._holdings.topics(donor):
            back = self._lightest(self._holdings.of_topic(topic, receiver), receiver, donor)
            if back is None:
                continue
            returned = self._weights[back.name]
            names = (
                name
                for name in self._holdings.of_topic(topic, donor)
                if 2 * returned < self._weights[name] < returned + room
            )
            if transfer := self._best(names, donor, receiver):
                return [transfer, back]
        return []

    def _relay(self, first: BrokerId, receivers: Sequence[BrokerId], gain: float) -> _Path:
        """Return a path of partitions that each weigh more than ``gain``.

        All brokers on it must end below the *ceiling*. One that a partition lifts above that passes
        on another, which weighs more than its excess. The path ends at a broker without excess.
        """
        ceiling = self._weight[first] - gain
        if self._weight[receivers[0]] + gain >= ceiling:
            return []

        def excess(last: Transfer) -> float:
            return self._weight[last.receiver] + self._weights[last.name] - ceiling

        def extend(path: _Path, donor: BrokerId, receiver: BrokerId) -> Transfer | None:
            needed = max(gain, excess(path[-1])) if path else gain
            names = (
                n for n in self._holdings.surplus(donor, receiver) if self._weights[n] > needed
            )
            return self._lightest(_not_on(path, names), donor, receiver)

        return _shortest_path(first, receivers, extend, lambda path: excess(path[-1]) < 0)

    # --- Single transfers ---

    def _allowed(
        self, names: Iterable[TopicPartition], donor: BrokerId, receiver: BrokerId
    ) -> Iterator[Transfer]:
        allowed = filter(self._transfers.allows, (Transfer(n, donor, receiver) for n in names))
        return (each for each in allowed if self._transfers.distance(each) <= self._reach)

    def _best(
        self, names: Iterable[TopicPartition], donor: BrokerId, receiver: BrokerId
    ) -> Transfer | None:
        """Return a cheap transfer, and of those one that evens out weights and totals together."""
        total = self._holdings.total
        # About half of the excess in partitions will move, and should carry half of the excess in
        # weight. So the ideal partition weighs their quotient.
        excess = max(_WORTH_A_TRANSFER, total[donor] - total[receiver])
        ideal = (self._weight[donor] - self._weight[receiver]) / excess
        return min(
            islice(self._allowed(names, donor, receiver), CANDIDATES_MAX),
            key=lambda t: (
                self._transfers.cost(t),
                self._transfers.distance(t),
                abs(self._weights[t.name] - ideal),
            ),
            default=None,
        )

    def _lightest(
        self, names: Iterable[TopicPartition], donor: BrokerId, receiver: BrokerId
    ) -> Transfer | None:
        ordered = sorted(names, key=lambda name: (self._weights[name], name))
        return next(self._allowed(ordered, donor, receiver), None)

    def _perform(self, path: _Path) -> bool:
        for transfer in path:
            self._transfers.perform(transfer)
        return bool(path)


def _shortest_path(
    first: BrokerId,
    receivers: Sequence[BrokerId],
    extend: Callable[[_Path, BrokerId, BrokerId], Transfer | None],
    is_complete: Callable[[_Path], bool],
) -> _Path:
    """Search breadth-first, trying ``receivers`` in order. Return ``[]`` if there is no path."""
    paths: dict[BrokerId, _Path] = {first: []}
    reached = [first]
    for donor in reached:  # which grows meanwhile
        for receiver in receivers:
            if receiver not in paths and (transfer := extend(paths[donor], donor, receiver)):
                paths[receiver] = [*paths[donor], transfer]
                if is_complete(paths[receiver]):
                    return paths[receiver]
                reached.append(receiver)
    return []


def _not_on(path: _Path, names: Iterable[TopicPartition]) -> Iterator[TopicPartition]:
    """Omit the partitions on the path: two transfers of one partition could crowd a rack."""
    used = {transfer.name for transfer in path}
    return (name for name in names if name not in used)
