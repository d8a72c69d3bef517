"""A program's timeout ends it if it hangs or spins, but not if it only waits for the CPU."""

import os
import subprocess
import sys

import pytest

from ottla.common.runtime.process_clock import run_program

pytestmark = pytest.mark.integration


def test_output_and_status_are_returned():
    script = 'echo "$WORD"; echo failed >&2; exit 3'

    done = run_program(["/bin/sh", "-c", script], {"WORD": "grüß"}, timeout_s=30)

    assert (done.returncode, done.stdout, done.stderr) == (3, "grüß\n", "failed\n")


@pytest.mark.extended
@pytest.mark.parametrize("script", ["exec sleep 600", "while :; do :; done"])
def test_program_that_hangs_or_spins_times_out(script):
    with pytest.raises(subprocess.TimeoutExpired):
        run_program(["/bin/sh", "-c", script], os.environ, timeout_s=0.1)


STARVED = """
import os, sys, time
os.sched_setaffinity(0, {int(sys.argv[1])})
os.nice(19)
end_s = time.monotonic() + 2
while time.monotonic() < end_s:
    pass
"""


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows who waits for the CPU")
def test_time_spent_waiting_for_the_cpu_does_not_count():
    core = min(os.sched_getaffinity(0))
    with subprocess.Popen(["/bin/sh", "-c", "while :; do :; done"]) as rival:
        try:
            os.sched_setaffinity(rival.pid, {core})
            done = run_program([sys.executable, "-c", STARVED, str(core)], {}, timeout_s=1)
        finally:
            rival.kill()

    assert done.returncode == 0
