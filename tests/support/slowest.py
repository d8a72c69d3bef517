"""The option ``--slowest N``: list the modules that took longest, with their fixtures.

CPU time includes the processes that the tests start. Unlike wall time, it hardly depends on what
else runs. A shared broker is charged to whichever module is running.
"""

import os
import sys
from collections import Counter, defaultdict
from contextlib import suppress
from pathlib import Path

import pytest


def pytest_addoption(parser):
    parser.addoption("--slowest", type=int, metavar="N", help="list the N slowest modules")


def pytest_configure(config):
    if config.getoption("slowest"):
        config.pluginmanager.register(SlowestModules())


def processes():
    """Return the process ids on Linux; elsewhere only children that have ended are counted."""
    names = os.listdir("/proc") if sys.platform == "linux" else []  # noqa: PTH208 -- much faster
    return {int(name) for name in names if name.isdigit()}


class CpuClock:
    """Seconds of CPU time used by this process and by the descendants that it starts."""

    def __init__(self):
        self._others = processes()

    def __call__(self):
        running = processes()
        self._others &= running
        children, ticks = defaultdict(list), {}
        for pid in running - self._others:
            with suppress(OSError):  # it has exited
                fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
                children[int(fields[1])].append(pid)
                ticks[pid] = sum(map(int, fields[11:15]))  # with the children that it has reaped

        ours = [*children[os.getpid()]]
        for pid in ours:  # grows
            ours += children[pid]
        self._others |= ticks.keys() - ours
        return sum(os.times()[:4]) + sum(map(ticks.get, ours)) / os.sysconf("SC_CLK_TCK")


class SlowestModules:
    """Measures where the tests run, and adds up where their reports arrive."""

    def __init__(self):
        self._clock = CpuClock()
        self._charged_s = 0
        self._module_ends = False
        self._wall_s, self._cpu_s = Counter(), Counter()

    def pytest_collection_finish(self):
        self._charged_s = self._clock()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item, nextitem):
        self._module_ends = nextitem is None or nextitem.path != item.path

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call):
        report = yield
        if call.when == "teardown" and self._module_ends:
            report.cpu_s = self._clock() - self._charged_s
            self._charged_s += report.cpu_s
        return report

    def pytest_runtest_logreport(self, report):
        self._wall_s[report.fspath] += report.duration
        self._cpu_s[report.fspath] += getattr(report, "cpu_s", 0)

    def pytest_terminal_summary(self, terminalreporter, config):
        def row(wall_s, cpu_s, name):
            terminalreporter.write_line(f"{wall_s:7.1f} s wall {cpu_s:7.1f} s CPU  {name}")

        terminalreporter.section("slowest modules")
        for module, wall_s in self._wall_s.most_common(config.getoption("slowest")):
            row(wall_s, self._cpu_s[module], module)
        row(self._wall_s.total(), self._cpu_s.total(), f"all {len(self._wall_s)} modules")
