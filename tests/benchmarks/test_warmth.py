"""A JVM counts as warm only when its rate is steady and its compilers are nearly idle."""

import os
import subprocess
import sys

import pytest

from benchmarks import processes
from benchmarks.peers.warmth import is_out_of_time, is_warm, keeps_rising

RISING = [100, 110, 120, 130, 140, 150, 160, 170]
LEVEL = [10, 50, 100, 104, 97, 103, 96, 105]
IDLE = [0.01] * 8


@pytest.mark.parametrize(
    ("rates", "compiling", "expected"),
    [
        pytest.param(LEVEL, IDLE, True, id="steady"),
        pytest.param([], IDLE, True, id="fixed rate"),
        pytest.param(RISING, IDLE, False, id="rising"),
        pytest.param([100] * 5, IDLE[:5], False, id="too few passes"),
        pytest.param(LEVEL, [0.3] * 7 + [0.01], False, id="one pause of the compilers"),
    ],
)
def test_warm_up_ends_when_rate_and_compilers_have_settled(rates, compiling, expected):
    assert is_warm(rates, compiling) is expected


def test_one_fast_pass_is_not_a_rising_rate():
    assert (keeps_rising([*LEVEL, 140]), keeps_rising(RISING)) == (False, True)


@pytest.mark.parametrize(
    ("rates", "time_used", "expected"),
    [
        pytest.param(LEVEL, 0.9, False, id="in time"),
        pytest.param(LEVEL, 1.1, True, id="late"),
        pytest.param([], 1.1, True, id="late, with a fixed rate"),
        pytest.param(RISING, 1.9, False, id="late and rising"),
        pytest.param(RISING, 2.1, True, id="rising beyond the overtime"),
        pytest.param(LEVEL[:5], 9, False, id="too few passes"),
    ],
)
def test_rising_rate_gets_twice_the_time(rates, time_used, expected):
    assert is_out_of_time(rates, time_used) is expected


def test_compilers_have_priority_only_during_a_warm_up():
    program = "open('/proc/self/comm', 'w').write('C2 CompilerThre'); print(flush=True); input()"
    usual = os.getpriority(os.PRIO_PROCESS, 0)
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-Sc", program], **pipes) as compiler:
        compiler.stdout.readline()
        with processes.compilers_first([compiler.pid]):
            during = os.getpriority(os.PRIO_PROCESS, compiler.pid)
        after = os.getpriority(os.PRIO_PROCESS, compiler.pid)
        compiler.kill()

    assert (during < usual, after) == (processes.may_raise_priority(), usual)
