"""``ottla doctor`` reports producers that are forgotten early, and the clients that create them."""

from ottla.model.producers import ProducerCreator, ProducerMemory
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.finding import Severity
from tests.tools.health.test_checks import SOUND, only

CRON = ProducerCreator(principal="User:ann", client_id="cron", host="10.9.9.9", states=900)


def with_producers(*memories):
    answers = {
        broker_id: replace(answer, broker=replace(answer.broker, producers=memory))
        for (broker_id, answer), memory in zip(SOUND.answers.items(), memories, strict=True)
    }
    return replace(SOUND, answers=answers)


def test_eviction_on_a_follower_names_the_client_that_the_leader_knows():
    follower, leader = ProducerMemory(evicted=5, idle_ms=60_000), ProducerMemory(creators=(CRON,))

    found = only(with_producers(follower, leader, None))

    assert found.severity is Severity.WARNING
    assert found.problem.startswith("Broker 0 has too many idempotent producers")
    assert "'cron' (User:ann at 10.9.9.9) 100%" in found.problem


def test_eviction_long_after_the_last_retry_is_a_note():
    facts = with_producers(ProducerMemory(evicted=5, idle_ms=7_200_000), None, None)

    assert only(facts).severity is Severity.NOTE


def test_producers_within_the_budget_are_not_reported():
    assert not examine(with_producers(ProducerMemory(states=9, creators=(CRON,)), None, None))
