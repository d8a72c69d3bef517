"""Brokers get the first core and clients the others, so that they do not compete.

Among the clients, probes have priority. Otherwise their latency would be that of their own core.
"""

import os
import time
from collections.abc import Sequence
from typing import Final

import msgspec

from benchmarks import processes
from benchmarks.peers.bench import doubts_about
from compat.verdict import NotAvailableError

_PRIORITY_GAP: Final = 15


def for_brokers() -> list[str]:
    """Return the prefix of a measured broker's command, which gives it its own session.

    Linux gives each session one weight, and divides that among the cores by its runnable threads.
    In the clients' session, a broker would lose its core for seconds to any other process.
    """
    return ["setsid", *_on(_cores()[:1], 0)]


def for_tenants() -> list[str]:
    """Return the prefix of a tenant's command."""
    return _on(_cores()[1:], _probe_niceness() + _PRIORITY_GAP)


def for_probes() -> list[str]:
    """Return the prefix of a probe's command."""
    return _on(_cores()[1:], _probe_niceness())


def _probe_niceness() -> int:
    return -_PRIORITY_GAP if processes.may_raise_priority() else 0


def _cores() -> list[int]:
    if len(cores := sorted(os.sched_getaffinity(0))) < 2:
        raise NotAvailableError("brokers and clients need a core each, but there is only one")
    return cores


def _on(cores: Sequence[int], niceness: int) -> list[str]:
    return ["nice", "-n", str(niceness), "taskset", "-c", ",".join(map(str, cores))]


class Usage(msgspec.Struct, frozen=True, kw_only=True):
    """The CPU time that has been used until a moment, including that of child processes."""

    at_s: float
    brokers_s: float
    compilers_s: float
    strangers_s: float

    @classmethod
    def now(cls, brokers: Sequence[int]) -> Usage:
        """Read the kernel's counters."""
        compilers_s = processes.compiling_s(brokers)
        return cls(
            at_s=time.monotonic(),
            brokers_s=processes.family_cpu_s(brokers) - compilers_s,
            compilers_s=compilers_s,
            strangers_s=processes.strangers_s(),
        )

    def percent_since(self, before: Usage) -> float:
        """Return the brokers' share of a core."""
        return 100 * (self.brokers_s - before.brokers_s) / (self.at_s - before.at_s)

    def doubts_since(self, before: Usage) -> list[str]:
        """Return why a measurement in this time cannot be trusted."""
        return doubts_about(
            self.at_s - before.at_s,
            others_s=self.strangers_s - before.strangers_s,
            compiling_s=self.compilers_s - before.compilers_s,
        )
