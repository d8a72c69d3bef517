"""Checks whether brokers forget idempotent producers early."""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from ottla.model.producers import RETRY_WINDOW_MS, VARIOUS, ProducerCreator
from ottla.model.wording import duration, named, plural
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

CREATORS_NAMED_MAX: Final = 3


def check_evictions(facts: Facts) -> Iterator[Finding]:
    """Find brokers that have evicted producers. Only leaders know the clients that create them."""
    reported = {
        broker_id: answer.broker.producers
        for broker_id, answer in sorted(facts.answers.items())
        if answer.broker.producers is not None
    }
    evicting = {broker_id: each for broker_id, each in reported.items() if each.evicted}
    if not evicting:
        return
    count, idle_ms = len(evicting), min(each.idle_ms for each in evicting.values())
    problem = (
        f"{plural(count, 'Broker', 'Brokers')} {named(list(evicting))} "
        f"{plural(count, 'has', 'have')} too many idempotent producers, and forgot some after "
        f"{duration(idle_ms)} without a write; a later retry would be appended twice."
    )
    remedy = (
        "Reuse producers and publisher names instead of creating one per job or request, or give "
        "the brokers more memory."
    )
    if clients := _clients(each for memory in reported.values() for each in memory.creators):
        problem += f" Most are created by {'; '.join(clients)}."
    else:
        remedy += " Users who may alter the cluster see the clients that have created any lately."
    yield Finding(
        severity=Severity.WARNING if idle_ms < RETRY_WINDOW_MS else Severity.NOTE,
        check="producers",
        problem=problem,
        remedy=f"{remedy} This finding ends at most four hours after the last eviction.",
    )


def _clients(creators: Iterable[ProducerCreator]) -> list[str]:
    states = Counter[str]()
    for each in creators:
        states[_name(each)] += each.states
    return [
        f"{name} {count / states.total():.0%}"
        for name, count in states.most_common(CREATORS_NAMED_MAX)
    ]


def _name(creator: ProducerCreator) -> str:
    names = {"": "no client id", VARIOUS: "various client ids"}
    name = names.get(creator.client_id, repr(creator.client_id))
    principal = "various users" if creator.principal == VARIOUS else creator.principal
    host = "various hosts" if creator.host == VARIOUS else creator.host
    return f"{name} ({principal} at {host})"
