"""The views and positions of all brokers, in a size that does not grow with their number.

Brokers that report nearly the same form a *group*, which is sent once, with the ranges of their
ids. So a healthy cluster has one group of views, and a wrong clock or another setting adds one.
Nothing is decided here: a receiver restores a view for each broker, and counts the votes itself.

A summary has no delays, because only a voter can become the controller that judges them.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from itertools import chain, islice
from typing import Final

from msgspec import Struct

from ottla.cluster.api.admin import MetadataPosition
from ottla.controller.agreement import BrokerView
from ottla.controller.suspects import is_noticeable
from ottla.model.ids import BrokerId
from ottla.model.limits import BROKERS_MAX

CLOCKS_APART_MAX_MS: Final = 250
"""The largest difference between clocks in one group. It is less than a slow response can add."""

HEARTBEATS_APART_MAX_MS: Final = 1_000
"""The most time between the heartbeats of one group, which is twice their default interval."""


class ViewGroup(Struct, frozen=True):
    """Brokers with the same settings, and nearly the same clock."""

    id_ranges: tuple[int, ...]
    """The first and the last id of each run of consecutive ids."""
    view: BrokerView
    """The view of the broker with the earliest clock, a time that the whole group has passed."""


class PositionGroup(Struct, frozen=True):
    """Brokers at the same offset, whose last heartbeats arrived at nearly the same time."""

    id_ranges: tuple[int, ...]
    position: MetadataPosition
    """The latest of them. So that of the controller, from which lags are counted, stays exact."""


class Summary(Struct, frozen=True):
    """What the controller tells an observer about all brokers."""

    view_groups: tuple[ViewGroup, ...]
    position_groups: tuple[PositionGroup, ...]
    is_any_slow: bool
    """Whether a broker reports a noticeable delay, so that all must probe closely."""

    def views(self) -> list[BrokerView]:
        """Return a view for each broker."""
        return [
            BrokerView(broker_id, *group.view[1:])
            for group in self.view_groups
            for broker_id in _ids_in(group.id_ranges)
        ]

    def positions(self) -> list[MetadataPosition]:
        """Return a position for each broker."""
        return sorted(
            MetadataPosition(broker_id, *group.position[1:])
            for group in self.position_groups
            for broker_id in _ids_in(group.id_ranges)
        )


def summarize(views: Collection[BrokerView], positions: Collection[MetadataPosition]) -> Summary:
    """Group the views and the positions."""
    of_views = _groups(views, _kind_of_view, lambda it: it.clock_ms or 0, CLOCKS_APART_MAX_MS)
    of_positions = _groups(
        positions, _kind_of_position, lambda it: it.heard_at_ms, HEARTBEATS_APART_MAX_MS
    )
    return Summary(
        tuple(ViewGroup(_ranges_of(it), it[0]._replace(delays=None)) for it in of_views),
        tuple(PositionGroup(_ranges_of(it), it[-1]) for it in of_positions),
        is_any_slow=any(is_noticeable(each.delays) for each in views if each.delays),
    )


def _kind_of_position(position: MetadataPosition) -> Hashable:
    lag_ms = position.heard_at_ms - position.caught_up_at_ms
    return position.metadata_offset, lag_ms // HEARTBEATS_APART_MAX_MS


def _kind_of_view(view: BrokerView) -> Hashable:
    return view.clock_ms is None, view.is_confirmed, frozenset(view.settings.items())


def _groups[Report: (BrokerView, MetadataPosition)](
    reports: Iterable[Report],
    kind_of: Callable[[Report], Hashable],
    time_ms: Callable[[Report], int],
    apart_max_ms: int,
) -> Iterator[list[Report]]:
    """Return the groups of reports with one kind and a similar time, each in order of time."""
    by_kind: defaultdict[Hashable, list[list[Report]]] = defaultdict(list)
    for report in sorted(reports, key=time_ms):
        groups = by_kind[kind_of(report)]
        if groups and time_ms(report) - time_ms(groups[-1][0]) <= apart_max_ms:
            groups[-1].append(report)
        else:
            groups.append([report])
    return chain.from_iterable(by_kind.values())


def _ranges_of[Report: (BrokerView, MetadataPosition)](group: Iterable[Report]) -> tuple[int, ...]:
    ranges: list[int] = []
    for each in sorted(report.broker_id for report in group):
        if ranges and ranges[-1] == each - 1:
            ranges[-1] = each
        else:
            ranges += each, each
    return tuple(ranges)


def _ids_in(ranges: Sequence[int]) -> Iterator[BrokerId]:
    pairs = zip(ranges[::2], ranges[1::2], strict=False)
    ids = chain.from_iterable(range(first, last + 1) for first, last in pairs)
    return map(BrokerId, islice(ids, BROKERS_MAX))
