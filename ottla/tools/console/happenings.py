"""Recent changes of the cluster, as sentences."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.client.admin.servers import Server, are_groups
from ottla.model.administration import ChangeKind, RecentChange
from ottla.model.ids import NO_BROKER
from ottla.model.replacing import replace
from ottla.model.wording import counted

TOPICS_SHOWN: Final = 4
TOGETHER_MS: Final = 10_000
"""The brokers of a server start or stop within this time."""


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
_OF_SERVERS: Final = {
    ChangeKind.BROKER_CAME: "started serving",
    ChangeKind.BROKER_WENT: "stopped serving",
    ChangeKind.LEADERS_ELECTED: "lead {} of",
}


def happenings(changes: Sequence[RecentChange], servers: Sequence[Server]) -> list[Happening]:
    """Return a sentence per change, without kinds that only a newer version knows.

    What happens to several brokers of a server at the same time is one sentence.
    """
    on = {at: each for each in servers for at in each.broker_ids} if are_groups(servers) else {}
    groups: list[list[RecentChange]] = []
    latest: dict[tuple[ChangeKind, Server], list[RecentChange]] = {}
    for change in changes:
        if change.kind in _OF_SERVERS and (server := on.get(change.broker_id)):
            group = latest.get((change.kind, server))
            if group and abs(group[0].at_ms - change.at_ms) <= TOGETHER_MS:
                group.append(change)
                continue
            latest[change.kind, server] = [change]
            groups.append(latest[change.kind, server])
        elif change.kind in _SENTENCES:
            groups.append([change])
    return [_happening(group, on) for group in groups]


def _happening(group: Sequence[RecentChange], servers: Mapping[int, Server]) -> Happening:
    topics: Counter[str] = Counter()
    for each in group:
        topics.update(dict(each.topics))
    change = replace(group[0], topics=tuple(topics.items()))
    sentence = _SENTENCES[change.kind](change)
    if (count := len({each.broker_id for each in group})) > 1:
        what = _OF_SERVERS[change.kind].format(_partitions(change, "more "))
        sentence = f"{count} brokers on {servers[change.broker_id].name} {what}"
    return Happening(
        change.at_ms,
        sentence,
        list(topics)[:TOPICS_SHOWN],
        max(0, len(topics) - TOPICS_SHOWN) + max(each.more_topics for each in group),
        change.kind in _BAD,
    )


def _partitions(change: RecentChange, more: str = "") -> str:
    return counted(sum(partitions for _, partitions in change.topics), f"{more}partition")


def _demoted(change: RecentChange) -> str:
    reason = change.demotion.reason if change.demotion else ""
    return f"demoted: {reason}" if reason else "demoted by an operator"
