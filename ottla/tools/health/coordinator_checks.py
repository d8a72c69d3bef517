"""Checks whether brokers have memory left for new groups and transactional ids."""

from collections.abc import Iterator
from typing import Final

from ottla.model.wording import named, plural
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

MEMORY_RATIO_WARNING: Final = 0.6
"""When one of three brokers fails, the others coordinate half as much again."""


def check_memory(facts: Facts) -> Iterator[Finding]:
    """Find brokers that reject new groups and transactional ids, or are getting close to that."""
    ratios = {
        broker_id: answer.broker.coordinator_memory_ratio
        for broker_id, answer in sorted(facts.answers.items())
        if answer.broker.coordinator_memory_ratio >= MEMORY_RATIO_WARNING
    }
    if not ratios:
        return
    full = [broker_id for broker_id, ratio in ratios.items() if ratio >= 1]
    if full:
        problem = (
            f"{plural(len(full), 'Broker', 'Brokers')} {named(full)} "
            f"{plural(len(full), 'rejects', 'reject')} new groups and transactional ids, because "
            "the memory for them is full."
        )
    else:
        problem = (
            f"Groups, offsets and transactional ids take {int(100 * max(ratios.values()))}% of "
            f"their memory on {plural(len(ratios), 'broker', 'the fullest of brokers')} "
            f"{named(list(ratios))}; at 100%, new groups and ids are rejected."
        )
    yield Finding(
        severity=Severity.ERROR if full else Severity.WARNING,
        check="coordinators",
        problem=problem,
        remedy=(
            "Delete unused groups, and reuse group ids and transactional ids instead of creating "
            "one per run, or give the brokers more memory."
        ),
    )
