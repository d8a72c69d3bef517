"""A topic that is written by one protocol is read by the other, and nothing changes."""

import sys
from typing import Final

from compat.results import CaseResult
from compat.suites.scenarios import run_scenario
from compat.suites.suite import Run, Suite


def cases(run: Run) -> list[CaseResult]:
    """Run the scenario with the project's own interpreter, which has both clients."""
    assert run.target.grpc is not None, "only Ottla has a gRPC listener"
    command = (sys.executable, "-m", "compat.clients.grpc.scenario")
    return run_scenario(run, (*command, run.target.bootstrap, run.target.grpc))


SUITE: Final = Suite(
    name="grpc",
    title="Kafka's protocol and Ottla's gRPC API on the same topics",
    needs=(),
    cases=cases,
    is_light=True,
    targets=frozenset({"ottla"}),
)
