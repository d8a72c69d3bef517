"""Two versions of Ottla in turns, and the ratio of each figure; run it alone, on Linux.

make bench-compare                            # the working tree against HEAD
make bench-compare BASE=f327bea ONLY=waiting  # against a commit, at one workload
make bench-compare BASE=../old NEW=HEAD~1     # either side is a directory or a commit
make bench-compare ROUNDS=6 SCALE=2           # more rounds, and longer ones
make bench-compare ONLY=writes                # each kind of write; also secured-writes
make bench-compare ONLY=memory,secured-idle   # memory, and the CPU time of idle brokers
make bench-compare ONLY=neighbours NEIGHBOURS=idle,replay PROBES=kafka DURATION=4 LOGS=build/logs
make bench-compare BASE=. NEW_PYTHON=/opt/venv-3.14/bin/python
make bench-compare BASE=. NEW_PYTHON="PYTHONMALLOC=malloc .venv/bin/python"

Every turn starts a new cluster and stops it again, so the other version's brokers use nothing, and
a lucky placement of leaders lasts for one round only. The load programs are those of the working
tree; they import the ottla.client of the version that they measure. Both versions use the packages
that are installed for their interpreter. Only for "neighbours" do both versions keep their brokers.

The status is 1 if a measurement failed, and 77 if a load is not available here.
"""

import argparse
import signal
import sys
import tempfile
import time
from functools import partial
from pathlib import Path
from typing import Final

from benchmarks import machine
from benchmarks.compare.ratios import table
from benchmarks.compare.versions import ottla_of
from benchmarks.keys import scenarios as keys
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers import ordinary, queues, scenarios, start
from benchmarks.peers.bench import Bench, say
from benchmarks.peers.results import Results
from benchmarks.sharing.options import add_choices, choices_of
from benchmarks.systems.system import System
from compat.verdict import NotAvailableError, SetupFailedError, conclude, status_of

_ALSO_SECURED: Final = {
    "jobs": partial(queues.share_consumers, 16),
    "worker": partial(queues.workers, 16),
    "appends": keys.appends,
    "three": scenarios.SCENARIOS["three"],
    "failover": scenarios.SCENARIOS["failover"],
    "idle": start.idle,
}
_SCENARIOS: Final = {
    # "authorization" patches the working tree's broker, and cannot run another version.
    **{name: each for name, each in scenarios.SCENARIOS.items() if name != "authorization"},
    "many-five": partial(ordinary.WORKS["many"], brokers=5),
    **_ALSO_SECURED,
    **{
        f"secured-{name}": partial(each, security="SASL_SSL")
        for name, each in _ALSO_SECURED.items()
    },
}
_WRITES: Final = ("waiting", "lone", "many", "java", "tasks", "jobs", "worker", "appends", "three")
_GROUPS: Final = {
    **scenarios.GROUPS,
    "bulk": ["one", "three"],
    "memory": ["start", "idle"],
    "writes": _WRITES,
    "secured-writes": [f"secured-{name}" for name in _WRITES],
}
_TAKE_OWN_TURNS: Final = ("neighbours", "overload", *scenarios.ON_HOSTS)
_LEAD_IN_S: Final = 1.0
"""The length of the lead-in. It replaces the warm-up, which only a JVM needs."""


def main() -> int:
    """Measure, and print the table; after an interruption, that of the finished rounds."""
    options = _options()
    began_s = time.monotonic()
    with tempfile.TemporaryDirectory(dir=options.data) as name:
        directory = Path(name).resolve()
        bench = Bench(
            directory=directory,
            results=Results(directory / "rounds"),
            kinds=(),
            rounds=1,
            scale=options.scale,
            warm_up_max_s=0,
            lead_in_s=_LEAD_IN_S,
            choices=choices_of(options),
        )
        base = ottla_of("base", options.base, options.base_python, directory)
        new = ottla_of("new", options.new, options.new_python, directory)
        try:
            for bench.scenario in options.only:
                say(f"{bench.scenario}, after {time.monotonic() - began_s:.0f} s")
                _take_turns(bench, base, new, options.rounds)
        finally:
            bench.stop()
            print(f"\nbase: {base.version}\nnew:  {new.version}")
            print(f"{machine.describe()}; {time.monotonic() - began_s:.0f} s\n")
            print(table(bench.results.read(), base.name, new.name), flush=True)
    for failure in bench.failures:
        say(f"FAILED {failure}")
    return conclude(has_failed=bool(bench.failures), not_run=sorted(set(bench.not_run)))


def _take_turns(bench: Bench, base: type[System], new: type[System], rounds: int) -> None:
    if bench.scenario in _TAKE_OWN_TURNS:
        bench.kinds, bench.rounds = [base, new], rounds
        with bench.attempt("both versions"):
            _SCENARIOS[bench.scenario](bench)
        return
    for number in range(rounds):
        for kind in (new, base) if number % 2 else (base, new):
            bench.kinds, bench.rounds = [kind], 1
            with bench.attempt(kind.name):
                _SCENARIOS[bench.scenario](bench)
            bench.stop()


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.compare",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--base", default="HEAD", help="a directory that contains ottla/, or a commit")
    add("--new", default=".", help="the same; by default the working tree")
    add("--base-python", help="its interpreter, optionally after environment variables")
    add("--new-python", help="the same")
    add(
        "--only",
        type=scenarios.some_of(_SCENARIOS, _GROUPS),
        default="waiting,lone,many,busy",
        help=", ".join([*_GROUPS, *_SCENARIOS]),
    )
    add("--rounds", type=int, default=3, help="of each version at each workload")
    add("--scale", type=float, default=1.0, help="multiplies the duration of rounds")
    add("--data", type=Path, help="a directory on the disk to measure")
    add_choices(parser)
    options = parser.parse_args()
    if options.rounds < 1 or options.scale < 0.01:
        parser.error("--rounds is 1 or more, --scale 0.01 or more")
    return options


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that brokers are stopped
    try:
        sys.exit(main())
    except (NotAvailableError, SetupFailedError) as error:
        sys.exit(status_of(error))
    except BenchmarkError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit("interrupted")
