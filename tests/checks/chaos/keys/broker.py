"""The command ``ottla`` with indexes that are written after a few records, and perhaps a bug.

python -m tests.checks.chaos.keys.broker SEED FAULT broker ...     # FAULT may be empty

A broker that is cut off turns clients away at about the time that it is replaced, which hides
whether it confirms its leadership. So with a bug, and for every third seed, it keeps its clients.
"""

import subprocess
import sys
from functools import partial

from compat.installation import ROOT
from ottla.__main__ import main
from ottla.broker.lifecycle import Broker
from ottla.cli.server import run_broker
from ottla.cluster.serving.keys.leader import LocalKeys
from ottla.model.replacing import replace
from simulation.faults.planted.in_keys import FAULTY_LEADERS
from simulation.machines.key_indexes import small_limits


def launcher(seed, fault):
    def launch(arguments, environment, stderr):
        command = [sys.executable, "-m", __name__, str(seed), fault, *arguments]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": stderr}
        return subprocess.Popen(command, cwd=ROOT, env=environment, **pipes)

    return launch


class _KeepsItsClients:
    """Stands in for the broker's ``Dismissal``."""

    def set_staleness(self, _staleness):
        pass

    def close(self):
        pass


def _broker_type(seed, fault):
    sizes, limits = small_limits(seed)
    leader = partial(FAULTY_LEADERS[fault] if fault else LocalKeys, limits=limits)

    class SmallBroker(Broker):
        def _surroundings(self):
            usual = super()._surroundings()
            return replace(usual, key_index_sizes=sizes, key_leader=lambda: leader)

        def _run_session(self, parts, kafka):
            usual = super()._run_session(parts, kafka)
            return _KeepsItsClients() if fault or seed % 3 == 1 else usual

    return SmallBroker


if __name__ == "__main__":
    run_broker.Broker = _broker_type(int(sys.argv.pop(1)), sys.argv.pop(1))
    main()
