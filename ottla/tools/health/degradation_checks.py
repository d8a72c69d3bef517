"""Checks of degraded machines: brokers that are demoted, and delays that no demotion removes."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ottla.client.admin.broker_duties import duties_of
from ottla.controller.suspects import NOTICEABLE_MS, SLOWER_BY, Symptom, symptoms_of
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.ids import BrokerId
from ottla.model.wording import counted, duration, named, plural
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity, first_topics

HARMFUL_MS: Final = 100
"""A shorter delay is only a note, because spinning disks and small machines can have it."""

_REPAIRS: Final[Mapping[DemotionCause, str]] = {
    DemotionCause.DISK: "Check the disk's health and I/O limits, and what else uses it.",
    DemotionCause.LINK: "Check the network between the brokers for packet loss, congestion and a "
    "wrong MTU.",
    DemotionCause.PROCESSOR: "Check the machine's load, CPU limits and swapping.",
    DemotionCause.CLOCK: "Synchronize the machine's clock with NTP.",
}

_DELAYS: Final[Mapping[DemotionCause, str]] = {
    DemotionCause.DISK: "slow disks: a sync takes",
    DemotionCause.LINK: "slow links: a round trip is delayed by",
    DemotionCause.PROCESSOR: "brokers that are paused or lack a processor: they run late by",
}


def check_demotions(facts: Facts) -> Iterator[Finding]:
    """Find demoted brokers, with what follows from that."""
    for broker_id, demotion in facts.demotions.items():
        duties = duties_of(broker_id, facts.topics)
        problem = f"{demotion.describe(broker_id)}."
        if duties.lags:
            problem += f" It is out of sync for {counted(len(duties.lags), 'partition')}."
        if needed := [*duties.leads, *duties.follows]:
            problem += (
                f" Writes to {counted(len(needed), 'partition')} with too few other replicas still "
                f"wait for it: {named(needed)}."
            )
        is_operators = demotion.cause is DemotionCause.OPERATOR
        yield Finding(
            severity=Severity.WARNING,
            check="demotions",
            broker_id=broker_id,
            problem=problem,
            remedy=f"{_remedy(demotion)} Until then, restart no other broker.",
            command=f"ottla cluster reinstate {broker_id}" if is_operators else "",
            topics=first_topics(name.rpartition("-")[0] for name in needed),
            caused_by=_cause(facts, broker_id, demotion),
        )


def _remedy(demotion: Demotion) -> str:
    if demotion.cause is DemotionCause.OPERATOR:
        return "Reinstate it when its maintenance is done."
    return (
        f"{_REPAIRS.get(demotion.cause, 'Check its machine.')} The broker returns by itself once "
        f"it has been healthy for {duration(demotion.probation_ms)}."
    )


def _cause(facts: Facts, broker_id: int, demotion: Demotion) -> str:
    if broker_id in facts.silent_brokers:
        return "brokers"
    is_disk = demotion.cause is DemotionCause.DISK
    return "disks" if is_disk and broker_id in facts.unwritable_brokers else ""


def check_delays(facts: Facts) -> Iterator[Finding]:
    """Find slow disks, links and processors among the brokers that are not demoted."""
    reports = {
        BrokerId(broker_id): answer.broker.delays
        for broker_id, answer in facts.answers.items()
        if answer.broker.delays is not None
    }
    judged = reports.keys() - facts.demotions.keys() - facts.unwritable_brokers
    symptoms = [
        each
        for each in sorted(symptoms_of(reports, judged), key=lambda each: -each.delay_ms)
        if each.delay_ms > NOTICEABLE_MS
        # A busy event loop has the finding of saturation.
        and not (each.cause is DemotionCause.PROCESSOR and reports[each.brokers[0]].is_busy)
    ]
    for cause, delays in _DELAYS.items():
        if slow := [each for each in symptoms if each.cause is cause]:
            yield Finding(
                severity=Severity.WARNING if slow[0].delay_ms >= HARMFUL_MS else Severity.NOTE,
                check="delays",
                problem=f"Writes wait for {delays} {named(_places(slow))}.",
                remedy=f"{_REPAIRS[cause]} {_why_not_demoted(facts, slow)}",
            )


def _places(slow: Sequence[Symptom]) -> list[str]:
    """Name each machine or link once, although both ends of a link report it."""
    places: dict[str, int] = {}
    for each in slow:
        first, *peers = sorted(each.brokers)
        place = f"between brokers {first} and {peers[0]}" if peers else f"on broker {first}"
        places.setdefault(place, each.delay_ms)
    return [f"{duration(delay_ms)} {place}" for place, delay_ms in places.items()]


def _why_not_demoted(facts: Facts, slow: Sequence[Symptom]) -> str:
    if all(each.is_excused and each.cause is DemotionCause.DISK for each in slow):
        writes = plural(len(slow), "That broker writes", "Those brokers write")
        return f"{writes} far more than the others, which is no reason for a demotion."
    if _are_all_slow(facts, slow):
        return "All brokers are affected, so no demotion would help."
    return (
        f"A broker is demoted only if it is {SLOWER_BY} times slower than all others, and only a "
        "minority of the brokers, or one rack, can be."
    )


def _are_all_slow(facts: Facts, slow: Sequence[Symptom]) -> bool:
    """Whether no single broker is part of all symptoms, and none is without one."""
    brokers = [{*each.brokers} for each in slow]
    return not set.intersection(*brokers) and set.union(*brokers) >= facts.answers.keys()
