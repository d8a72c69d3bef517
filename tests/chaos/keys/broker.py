"""The command ``ottla`` with indexes that are written after a few records, and perhaps a bug.

python -m tests.chaos.keys.broker SEED FAULT broker ...     # FAULT may be empty
"""

import subprocess
import sys
from functools import partial

from compat.installation import ROOT
from ottla.__main__ import main
from ottla.broker.lifecycle import Broker
from ottla.cli.server import run_broker
from ottla.cluster.keys.leader import LocalKeys
from ottla.model.replacing import replace
from ottla.simulation.faults.planted.in_keys import FAULTY_LEADERS
from ottla.simulation.machines.key_indexes import small_limits


def launcher(seed, fault):
    def launch(arguments, environment, stderr):
        command = [sys.executable, "-m", __name__, str(seed), fault, *arguments]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": stderr}
        return subprocess.Popen(command, cwd=ROOT, env=environment, **pipes)

    return launch


def _broker_type(seed, fault):
    sizes, limits = small_limits(seed)
    leader = partial(FAULTY_LEADERS[fault] if fault else LocalKeys, limits=limits)

    class SmallBroker(Broker):
        def _surroundings(self):
            usual = super()._surroundings()
            return replace(usual, key_index_sizes=sizes, key_leader=lambda: leader)

    return SmallBroker


if __name__ == "__main__":
    run_broker.Broker = _broker_type(int(sys.argv.pop(1)), sys.argv.pop(1))
    main()
