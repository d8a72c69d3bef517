"""Doctor says why a broker keeps data, or does not use its own clock."""

import pytest

from ottla.model.confirmation import Confirmation
from ottla.model.limits import CLOCK_TOLERANCE_MS
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from tests.tools.health.test_checks import SOUND, answered, only

HOUR_MS = 3_600_000


def reporting(confirmation, machine_ahead_ms=0):
    answer = answered(1)
    machine = replace(answer.broker.machine, now_ms=answer.broker.machine.now_ms + machine_ahead_ms)
    broker = replace(answer.broker, confirmation=confirmation, machine=machine)
    return replace(SOUND, answers={**SOUND.answers, 1: replace(answer, broker=broker)})


def test_a_confirmed_broker_is_no_finding():
    assert examine(reporting(Confirmation(clock_ahead_ms=CLOCK_TOLERANCE_MS))) == []


@pytest.mark.parametrize(("ahead_ms", "text"), [(HOUR_MS, "ahead of"), (-HOUR_MS, "behind")])
def test_a_clock_that_peers_have_outvoted_is_reported_once(ahead_ms, text):
    finding = only(reporting(Confirmation(clock_ahead_ms=ahead_ms), ahead_ms))
    assert f"broker 1 is 1 h {text} those of the other brokers" in finding.problem


def test_a_broker_without_a_confirmation_is_reported():
    assert "are delayed on broker 1" in only(reporting(Confirmation(is_confirmed=False))).problem


def test_a_jump_is_reported_with_the_time_that_is_left():
    finding = only(reporting(Confirmation(jumped_by_ms=720 * HOUR_MS, postponed_ms=5 * HOUR_MS)))
    assert "jumped ahead by 30 d. For another 5 h" in finding.problem


def test_a_replaced_setting_is_reported_with_the_value_that_applies():
    finding = only(reporting(Confirmation(replaced_settings={"log.retention.ms": "-1"})))
    assert "its own log.retention.ms would delete" in finding.problem
    assert "It uses -1 instead" in finding.problem
