"""``ottla doctor`` names the reason for which a follower cannot call its leader."""

from ottla.model.administration import LinkFailure
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.finding import Severity
from tests.tools.health.test_checks import SOUND, only

REASON = "b0:7092: the response has HTTP status 503"


def reported_by(followers, *, stops):
    failures = (LinkFailure(leader_id=0, reason=REASON, stops_replication=stops),)
    answers = {
        each: replace(answer, broker=replace(answer.broker, link_failures=failures))
        for each, answer in SOUND.answers.items()
        if each in followers
    }
    return replace(SOUND, answers={**SOUND.answers, **answers})


def test_leader_that_followers_cannot_call_is_one_error_with_their_reason():
    found = only(reported_by({1, 2}, stops=True))

    assert found.severity is Severity.ERROR
    assert found.problem.endswith(f"2 cannot replicate from broker 0: {REASON}.")


def test_blocked_replication_port_is_a_note():
    found = only(reported_by({1}, stops=False))

    assert (found.severity, REASON in found.problem) == (Severity.NOTE, True)


def test_link_to_a_leader_that_is_down_is_not_reported_as_well():
    facts = reported_by({1}, stops=True)
    facts = replace(facts, answers={key: each for key, each in facts.answers.items() if key})

    assert "replication links" not in {each.check for each in examine(facts)}
