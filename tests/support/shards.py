"""The option ``--shards``: with ``-n``, each worker collects and runs only its own modules.

Otherwise every worker of pytest-xdist imports and collects all tests, which takes most of a minute.
Modules are dealt out in turn, so that each worker gets its part of every directory.
With ``-m "not (A or B)"``, a module is not even imported if its ``pytestmark`` has such a mark.
"""

import fcntl
import gc
import re
from pathlib import Path

import pytest
from _pytest.runner import runtestprotocol
from _pytest.unraisableexception import collect_unraisable

from ottla.common.runtime.memory import keep_freed_memory
from tests.support.unheard import no_exception_is_lost


def pytest_addoption(parser):
    parser.addoption("--shards", action="store_true", help="deal the modules out to the workers")


def pytest_configure(config):
    if not config.getoption("shards"):
        return
    if hasattr(config, "workerinput"):
        keep_freed_memory()  # as a broker does: it saves page faults
        config.pluginmanager.register(Shard(config))
    elif config.getoption("numprocesses"):
        config.option.dist = "each"  # a worker runs all that it has collected
        config.option.maxworkerrestart = "0"  # a replacement would have another number
        config.pluginmanager.register(Totals())


def is_deselected(module, expression):
    excluded = re.fullmatch(r"not \((\w+(?: or \w+)*)\)", expression)
    marks = re.search(r"^pytestmark = .*(?:\n .*)*", module.read_text(), re.MULTILINE)
    names = set(re.findall(r"pytest\.mark\.(\w+)", marks[0])) if marks else set()
    return bool(excluded and names & set(excluded[1].split(" or ")))


class Shard:
    """In a worker: runs its own modules, and ignores those of the others."""

    def __init__(self, config):
        modules = sorted((config.rootpath / "tests").rglob("test_*.py"))
        number = int(config.workerinput["workerid"].removeprefix("gw"))
        own = modules[number :: config.workerinput["workercount"]]
        wanted = {each for each in own if not is_deselected(each, config.option.markexpr)}
        self._ignored = set(modules) - wanted

    def pytest_ignore_collect(self, collection_path):
        return collection_path in self._ignored or None

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self):
        """Take turns: Hypothesis parses our source here, and later workers can use its cache."""
        with Path(__file__).open() as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            return (yield)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_teardown(self, item, nextitem):
        """Free the garbage of each module, and spare later collections what remains.

        Otherwise old tasks accumulate, and every event loop goes through them when it closes.
        """
        yield
        if nextitem is None or nextitem.path != item.path:
            with no_exception_is_lost():
                gc.collect()
            gc.freeze()
            collect_unraisable(item.config)  # or the next module is blamed for what this one leaked

    def pytest_runtest_protocol(self, item, nextitem):
        """Report a pass in one message instead of five, which cost more than most tests.

        Nobody reads its output and keywords. A module's last teardown is always reported, for
        ``--slowest``.
        """
        reports = runtestprotocol(item, log=False, nextitem=nextitem)
        if nextitem and nextitem.path == item.path and all(each.passed for each in reports):
            setup, call, teardown = reports
            call.duration += setup.duration + teardown.duration
            call.sections, call.keywords = [], {}
            reports = [call]
        for report in reports:
            item.ihook.pytest_runtest_logreport(report=report)
        return True


class Totals:
    """In the controller: corrects for pytest-xdist, which takes one worker's tests for all."""

    def pytest_sessionstart(self, session):
        self._session, self._collected = session, 0

    def pytest_xdist_node_collection_finished(self, ids):
        self._collected += len(ids)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logreport(self):
        self._session.testscollected = self._collected

    def pytest_testnodedown(self, error):
        """Fail even if the worker crashed outside a test, since no other runs its modules."""
        if error:
            self._session.testsfailed += 1
