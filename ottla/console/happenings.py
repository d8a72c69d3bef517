"""Recent changes of the cluster, as sentences."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.model.administration import ChangeKind, RecentChange
from ottla.model.ids import NO_BROKER
from ottla.model.wording import counted

TOPICS_SHOWN: Final = 4


class Happening(NamedTuple):
    """A change in the list."""

    at_ms: int
    sentence: str
    """Ends before the topics that it is about."""
    topics: Sequence[str]
    more_topics: int
    is_bad: bool


_SENTENCES: Final[Mapping[ChangeKind, Callable[[RecentChange], str]]] = {
    ChangeKind.CONTROLLER_ELECTED: lambda change: (
        f"Broker {change.broker_id} became the controller"
    ),
    ChangeKind.BROKER_CAME: lambda change: f"Broker {change.broker_id} started serving",
    ChangeKind.BROKER_WENT: lambda change: f"Broker {change.broker_id} stopped serving",
    ChangeKind.BROKER_FORGOTTEN: lambda change: f"Broker {change.broker_id} was removed",
    ChangeKind.BROKER_DEMOTED: lambda change: f"Broker {change.broker_id} was {_demoted(change)}",
    ChangeKind.BROKER_REINSTATED: lambda change: f"Broker {change.broker_id} was reinstated",
    ChangeKind.TOPICS_CREATED: lambda _: "Created:",
    ChangeKind.TOPICS_DELETED: lambda _: "Deleted:",
    ChangeKind.LEADERS_ELECTED: lambda change: (
        f"Broker {change.broker_id} leads {_partitions(change, 'more ')} of"
    ),
    ChangeKind.LEADERS_LOST: lambda change: f"{_partitions(change)} without a leader:",
    ChangeKind.REPLICAS_LOST: lambda change: f"{_partitions(change)} became under-replicated:",
    ChangeKind.REPLICAS_RESTORED: lambda change: f"{_partitions(change)} fully replicated again:",
    ChangeKind.TOPIC_CONFIG: lambda change: (
        f"{change.key} set to {'its default' if change.value is None else change.value} for"
    ),
    ChangeKind.BROKER_CONFIG: lambda change: (
        f"{change.key} was changed for "
        f"{'all brokers' if change.broker_id == NO_BROKER else f'broker {change.broker_id}'}"
    ),
}
_BAD: Final = frozenset(
    {
        ChangeKind.BROKER_WENT,
        ChangeKind.BROKER_DEMOTED,
        ChangeKind.LEADERS_LOST,
        ChangeKind.REPLICAS_LOST,
    }
)


def happenings(changes: Sequence[RecentChange]) -> list[Happening]:
    """Return a sentence per change, without kinds that only a newer version knows."""
    return [
        Happening(
            change.at_ms,
            _SENTENCES[change.kind](change),
            [name for name, _ in change.topics[:TOPICS_SHOWN]],
            max(0, len(change.topics) - TOPICS_SHOWN) + change.more_topics,
            change.kind in _BAD,
        )
        for change in changes
        if change.kind in _SENTENCES
    ]


def _partitions(change: RecentChange, more: str = "") -> str:
    return counted(sum(partitions for _, partitions in change.topics), f"{more}partition")


def _demoted(change: RecentChange) -> str:
    reason = change.demotion.reason if change.demotion else ""
    return f"demoted: {reason}" if reason else "demoted by an operator"
