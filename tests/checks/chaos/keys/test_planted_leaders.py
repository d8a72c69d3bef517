"""Porcupine rejects the history of real brokers whose leaders lack one of their safeguards."""

import pytest

from simulation.faults.planted.in_keys import FAULTY_LEADERS
from tests.checks.chaos.keys.recording import record
from tests.checks.chaos.porcupine import Verdict, judge, skip_without_porcupine

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(1200)]

HISTORIES_MAX = 12
"""A deposed leader has a second to serve a stale read, and does in about half the histories."""


@pytest.mark.parametrize("fault", FAULTY_LEADERS)
async def test_history_of_a_faulty_leader_is_not_linearizable(fault, tmp_path_factory):
    skip_without_porcupine()
    for seed in range(HISTORIES_MAX):
        recorder, _ = await record(tmp_path_factory.mktemp(fault), seed, fault)
        if Verdict.NOT_LINEARIZABLE in judge(recorder.histories):
            return
    pytest.fail(f"{HISTORIES_MAX} histories do not show {fault}")
