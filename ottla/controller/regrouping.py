"""Moves existing partitions into the replica sets that new topics get. Pure.

Single replicas cannot do that, because a partition that leaves its set is first further from every
set. So each topic is placed anew (:mod:`ottla.controller.placement`), with the rotation that suits
the other topics best. Its partitions then take those of the *slots* that need the fewest copies.
"""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cache
from typing import Final

from ottla.controller.balancing import Holdings
from ottla.controller.placement import place
from ottla.controller.rings import USUAL_REPLICAS, rings_of
from ottla.model.ids import BrokerId, TopicPartition
from ottla.model.image import BrokerImage
from ottla.model.replacing import replace

SCATTERED_FACTOR: Final = 1.6
"""Replicas are scattered if leaders have this many times the followers that new topics give them.
Balancing leaves some partitions outside their sets, and that must not count."""

type _Slot = tuple[BrokerId, ...]
type _Layout = Mapping[TopicPartition, Sequence[BrokerId]]


def follower_count(layout: Iterable[Sequence[BrokerId]]) -> int:
    """Return the sum of the distinct followers of each preferred leader."""
    return len({(replicas[0], follower) for replicas in layout for follower in replicas[1:]})


def usual_follower_count(
    layout: Iterable[Sequence[BrokerId]], brokers: Iterable[BrokerImage]
) -> int:
    """Return the :func:`follower_count` of very many new topics, with the factors in ``layout``."""
    usable = [
        replace(each, fenced=False, shutting_down=False) for each in brokers if not each.draining
    ]
    laps = len(rings_of(usable).orders) * USUAL_REPLICAS * (USUAL_REPLICAS - 1)
    numbers = range(laps * len(usable))
    return follower_count(
        replicas
        for factor in set(map(len, layout))
        if factor <= len(usable)
        for replicas in place(usable, partitions=numbers, replication_factor=factor, rotation=0)
    )


def is_scattered(layout: Collection[Sequence[BrokerId]], brokers: Collection[BrokerImage]) -> bool:
    """Return whether machines have several brokers, and leaders far more followers than needed."""
    if not rings_of(brokers).shares_machines:
        return False
    return follower_count(layout) > SCATTERED_FACTOR * usual_follower_count(layout, brokers)


class Regrouping:
    """One pass over all topics, the heaviest first."""

    def __init__(
        self,
        brokers: Collection[BrokerImage],
        holdings: Holdings,
        may_take: Callable[[TopicPartition, Collection[BrokerId]], bool],
    ) -> None:
        """``may_take`` returns whether a partition may have exactly these replicas."""
        self._brokers = [each for each in brokers if not each.draining]
        self._holdings = holdings
        self._may_take = may_take
        self._placements = cache(self._place_in_rotations)

    def moves(self, layout: _Layout) -> Iterator[tuple[TopicPartition, _Slot]]:
        """Yield partitions with their new replicas; apply each to the holdings before the next."""
        weights = self._holdings.weights
        topics: dict[tuple[str, int], list[TopicPartition]] = {}
        for name in sorted(layout, key=lambda name: -weights[name]):
            topics.setdefault((name.topic, len(layout[name])), []).append(name)
        for (_, factor), names in topics.items():
            if factor <= len(self._brokers):
                current = {name: tuple(layout[name]) for name in names}
                options = [
                    self._match(current, each) for each in self._placements(len(names), factor)
                ]
                yield from min(options, key=lambda each: self._drawbacks(current, each)).items()

    def _place_in_rotations(self, count: int, factor: int) -> list[list[_Slot]]:
        """Return the placements that rotations give; a large topic needs few rotations.

        Placements that differ only in the order of replicas count once.
        """
        size = len(self._brokers)
        placements: dict[object, list[_Slot]] = {}
        for rotation in range(0, size * len(rings_of(self._brokers).orders), max(1, count // size)):
            slots = place(
                self._brokers, partitions=range(count), replication_factor=factor, rotation=rotation
            )
            placements.setdefault(frozenset(Counter(map(frozenset, slots)).items()), slots)
        return list(placements.values())

    def _match(self, current: _Layout, slots: Iterable[_Slot]) -> dict[TopicPartition, _Slot]:
        """Give slots to partitions, first to those that keep most replicas. Some may get none."""
        free: dict[frozenset[BrokerId], list[_Slot]] = {}
        for slot in slots:
            free.setdefault(frozenset(slot), []).append(slot)
        matched: dict[TopicPartition, _Slot] = {}
        weight: Counter[frozenset[BrokerId]] = Counter()
        for kept in range(max(map(len, current.values())), -1, -1):
            for name in [each for each in current if each not in matched]:
                fitting = (
                    brokers
                    for brokers in free
                    if free[brokers]
                    and len(brokers.intersection(current[name])) == kept
                    and self._may_take(name, brokers)
                )
                if best := min(fitting, key=weight.__getitem__, default=None):
                    matched[name] = max(free[best], key=lambda slot: slot[0] == current[name][0])
                    free[best].remove(matched[name])
                    weight[best] += self._holdings.weights[name]
        return matched

    def _drawbacks(self, current: _Layout, matched: _Layout) -> tuple[int, ...]:
        """Return the partitions without a slot, how uneven weights and totals are, and copies."""
        holdings = self._holdings
        weight, total = holdings.weight.copy(), holdings.total.copy()
        for name, slot in matched.items():
            for sign, brokers in ((-1, current[name]), (1, slot)):
                weight.update(dict.fromkeys(brokers, sign * holdings.weights[name]))
                total.update(dict.fromkeys(brokers, sign))
        return (
            len(current) - len(matched),
            sum(each**2 for each in weight.values()),
            sum(each**2 for each in total.values()),
            sum(len(set(slot) - set(current[name])) for name, slot in matched.items()),
        )
