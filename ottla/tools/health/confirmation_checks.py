"""Checks of what peers have not confirmed: why a broker keeps data that it would delete."""

from collections.abc import Iterator

from ottla.model.confirmation import Confirmation
from ottla.model.demotion import DemotionCause
from ottla.model.limits import CLOCK_TOLERANCE_MS
from ottla.model.wording import duration, named
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity


def confirmations_of(facts: Facts) -> dict[int, Confirmation]:
    """Return those of the brokers that report one."""
    return {
        broker_id: answer.broker.confirmation
        for broker_id, answer in sorted(facts.answers.items())
        if answer.broker.confirmation is not None
    }


def wrong_clocks(facts: Facts) -> dict[int, int]:
    """Return how far each broker's clock is ahead, if its peers have outvoted it."""
    return {
        broker_id: each.clock_ahead_ms
        for broker_id, each in confirmations_of(facts).items()
        if abs(each.clock_ahead_ms) > CLOCK_TOLERANCE_MS
    }


def check_wrong_clocks(facts: Facts) -> Iterator[Finding]:
    """Find brokers whose machines have another time than the majority."""
    for broker_id, ahead_ms in wrong_clocks(facts).items():
        yield Finding(
            severity=Severity.WARNING,
            check="clocks",
            broker_id=broker_id,
            problem=f"The clock of broker {broker_id} is {duration(abs(ahead_ms))} "
            f"{'ahead of' if ahead_ms > 0 else 'behind'} those of the other brokers. It uses their "
            "time instead.",
            remedy="Synchronize its machine with NTP. The broker needs no restart.",
            caused_by="demotions" if broker_id in facts.demoted_for(DemotionCause.CLOCK) else "",
        )


def check_unconfirmed(facts: Facts) -> Iterator[Finding]:
    """Find brokers that have heard too few clocks to be sure of the time since they started."""
    brokers = [key for key, each in confirmations_of(facts).items() if not each.is_confirmed]
    if brokers:
        yield Finding(
            severity=Severity.WARNING,
            check="clocks",
            problem=f"Expiry and scheduled records are delayed on broker {named(brokers)}: too few "
            "other machines have confirmed its clock and settings.",
            remedy="Start the other brokers, or unregister those that are gone. If they are "
            "running, synchronize their clocks with NTP.",
        )


def check_postponed(facts: Facts) -> Iterator[Finding]:
    """Find brokers whose deletions wait after a jump of the cluster's time."""
    postponed = {key: each for key, each in confirmations_of(facts).items() if each.postponed_ms}
    if postponed:
        first = min(postponed.values(), key=lambda each: each.postponed_ms)
        yield Finding(
            severity=Severity.WARNING,
            check="clocks",
            problem=f"The time on broker {named(list(postponed))} jumped ahead by "
            f"{duration(first.jumped_by_ms)}. For another {duration(first.postponed_ms)}, data "
            "expires as if it had not.",
            remedy="If the clock is wrong, correct it before then, and before a broker restarts. "
            "If it is right, do nothing.",
        )


def check_replaced_settings(facts: Facts) -> Iterator[Finding]:
    """Find brokers that do not delete by their own settings."""
    for broker_id, each in confirmations_of(facts).items():
        for key, value in sorted(each.replaced_settings.items()):
            yield Finding(
                severity=Severity.WARNING,
                check="settings",
                problem=f"Broker {broker_id} keeps data that its own {key} would delete, because "
                f"other brokers keep it. It uses {value or 'no policy'} instead.",
                remedy="Give all brokers the same value, or set it for the topics or the cluster.",
            )
