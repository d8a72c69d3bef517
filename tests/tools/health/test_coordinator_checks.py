"""``ottla doctor`` warns before brokers reject new groups and transactional ids."""

from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.finding import Severity
from tests.tools.health.test_checks import SOUND, only


def with_ratios(*ratios):
    answers = {
        broker_id: replace(answer, broker=replace(answer.broker, coordinator_memory_ratio=ratio))
        for (broker_id, answer), ratio in zip(SOUND.answers.items(), ratios, strict=True)
    }
    return replace(SOUND, answers=answers)


def test_half_full_memory_is_not_reported():
    assert not examine(with_ratios(0.5, 0.5, 0.5))


def test_warning_comes_before_a_failover_would_fill_the_memory():
    found = only(with_ratios(0.1, 0.65, 0.1))

    assert found.severity is Severity.WARNING
    assert "take 65% of their memory on broker 1;" in found.problem


def test_only_full_brokers_are_said_to_reject_groups():
    found = only(with_ratios(0.7, 0.1, 1.0))

    assert found.severity is Severity.ERROR
    assert found.problem.startswith("Broker 2 rejects new groups")
