"""However a simulation crashes or hangs, its seed is named, and the other seeds still run."""

import os
import re
import signal
import subprocess
import sys
import time

import pytest

from ottla.model.replacing import replace
from simulation.processes import Crash, outcomes_of
from simulation.profiles import PROFILES
from simulation.scenario import USUAL
from simulation.world import Violation
from tests.simulation.command import run


def doing(action):
    """Return a profile whose odd seeds call ``action`` while they are set up; the others fail."""

    class Service:
        def __init__(self, plan):
            if plan.world.seed % 2:
                action()
            plan.world.after(0, "failure", self.fail)

        def fail(self):
            raise Violation("Planned", "it fails")

        def close(self):
            pass

    return replace(USUAL, services=((1.0, Service),))


@pytest.mark.parametrize(
    ("action", "reason", "shown"),
    [
        (lambda: {}["key"], "unexpected exception", "KeyError: 'key'"),
        (lambda: os.kill(os.getpid(), signal.SIGKILL), "the signal SIGKILL", ""),
    ],
    ids=["exception", "signal"],
)
def test_crash_is_the_result_of_its_seed(action, reason, shown, capfd):
    crash, outcome = outcomes_of([1, 2], doing(action), jobs=2)

    assert (type(crash), crash.seed, outcome.violation.invariant) == (Crash, 1, "Planned")
    assert reason in crash.reason
    assert shown in capfd.readouterr().err


def test_blocked_seed_has_hung_and_shows_its_stack(capfd):
    crash, outcome = outcomes_of([1, 2], doing(lambda: time.sleep(100)), jobs=2, hang_s=2)

    assert (crash.seed, outcome.violation.invariant) == (1, "Planned")
    assert "it hung" in crash.reason
    assert "in <lambda>" in capfd.readouterr().err


def test_seed_with_an_endless_loop_has_hung_and_shows_its_stack(capfd):
    def spin():
        while True:
            pass

    (crash,) = outcomes_of([1], doing(spin), jobs=1, hang_s=0.5)

    assert "it hung" in crash.reason
    assert "in spin" in capfd.readouterr().err


def test_seed_that_waits_for_a_busy_cpu_has_not_hung():
    cpu = {min(os.sched_getaffinity(0))}

    def starve():
        os.sched_setaffinity(0, cpu)
        os.nice(10)
        until_s = time.monotonic() + 1.5
        while time.monotonic() < until_s:
            pass

    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as neighbour:
        try:
            os.sched_setaffinity(neighbour.pid, cpu)
            (outcome,) = outcomes_of([1], doing(starve), jobs=1, hang_s=1)
        finally:
            neighbour.kill()

    assert outcome.violation.invariant == "Planned"


def test_seed_with_an_endless_loop_in_c_has_hung():
    profile = doing(lambda: (time.sleep(0.05), sum(range(10**13))))

    (crash,) = outcomes_of([1], profile, jobs=1, hang_s=0.5)

    assert "it hung" in crash.reason


def test_crash_at_teardown_is_reported_with_the_command_that_repeats_it(capfd, monkeypatch):
    class Unclosable(doing(list).services[0][1]):
        def close(self):
            raise RuntimeError("at teardown")

    monkeypatch.setitem(PROFILES, "groups", replace(USUAL, services=((1.0, Unclosable),)))

    assert run(["--seeds", "7-8", "--profile", "groups", "--jobs", "1"]) == 1

    output, errors = capfd.readouterr()
    assert re.match(
        r"seed 7 of the profile groups crashed:\n.*\n"
        r"repeat it with: make simulate SEEDS=7 PROFILE=groups\nseed 8 ",
        output,
    )
    assert ("2 seeds, 2 failed" in output, errors.count("RuntimeError: at teardown")) == (True, 2)
