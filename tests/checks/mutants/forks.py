"""Runs collected tests in a fork of the pytest process, with or without a mutant.

The fork has everything imported, so a run starts in milliseconds. A mutant replaces the code of one
function in the fork's memory; no file is written, so an interruption cannot leave one behind.
Processes that a test starts run the original code.
"""

import contextlib
import gc
import inspect
import multiprocessing
import os
import signal
import time
import traceback
from collections import defaultdict
from types import CodeType, FunctionType
from typing import NamedTuple

import coverage


class NotRunError(Exception):
    """The tool could not run the tests; this says nothing about the mutant."""


class Limit(NamedTuple):
    cpu_s: float
    wall_s: float


class Result(NamedTuple):
    test: str
    failure: str | None
    cpu_s: float = 0.0
    wall_s: float = 0.0
    lines: dict | None = None  # of each measured file, those that the test executed


def outer_functions(code):
    """The code of a module's functions and methods, in the order of the source."""
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            if constant.co_flags & inspect.CO_OPTIMIZED:
                yield constant
            else:
                yield from outer_functions(constant)


class Forks:
    """A pytest plugin. Create it after collection, when the code to mutate is imported."""

    def __init__(self, root):
        self._root = root
        self._failures = []
        self._functions = defaultdict(list)
        gc.unfreeze()  # the collector does not list what was frozen after the collection of tests
        for function in gc.get_objects():
            if type(function) is FunctionType:
                code = function.__code__
                self._functions[code.co_filename, code.co_firstlineno, code.co_name].append(
                    function
                )
        gc.freeze()  # or each fork's collector would copy all pages

    def pytest_runtest_logreport(self, report):
        if report.failed:
            self._failures.append(report.longreprtext or "failed")

    def run(self, items, limits, *, mutant=None, measured=()):
        """Returns a result per test. Unless files are measured, it stops at the first failure."""
        reader, writer = multiprocessing.Pipe(duplex=False)
        if (pid := os.fork()) == 0:
            try:
                os.setpgid(0, 0)
                if mutant:
                    self._apply(mutant)
                writer.send(None)
                self._run_tests(items, limits, measured, writer)
            except BaseException:  # noqa: BLE001
                writer.send(NotRunError(traceback.format_exc()))
            finally:
                os._exit(0)
        writer.close()
        try:
            if error := reader.recv():
                raise error
            results = []
            for item, limit in zip(items, limits, strict=True):
                results.append(_receive(reader, pid, item.nodeid, limit))
                if results[-1].failure and (not measured or results[-1].lines is None):
                    break
            return results
        finally:
            reader.close()
            with contextlib.suppress(ProcessLookupError):
                os.killpg(pid, signal.SIGKILL)
            os.waitpid(pid, 0)

    def _apply(self, mutant):
        filename = str(self._root / mutant.path)
        before, after = (
            list(outer_functions(compile(text, filename, "exec", dont_inherit=True)))
            for text in (mutant.original, mutant.mutated)
        )
        old, new = [
            pair
            for pair in zip(before, after, strict=True)
            if pair[0].co_firstlineno <= mutant.lines[0]
        ][-1]
        functions = self._functions[filename, old.co_firstlineno, old.co_name]
        assert functions, f"{old.co_name} of {filename} is not imported"
        self._replace(old, new)

    def _replace(self, old, new):
        """Also in the closures that were made before, such as at import."""
        for function in self._functions[old.co_filename, old.co_firstlineno, old.co_name]:
            # A line may have several lambdas. Other code differs where pytest rewrote an assert.
            is_other = old.co_name == "<lambda>" and function.__code__.co_code != old.co_code
            if not is_other and old.co_freevars == new.co_freevars:
                function.__code__ = new
        before, after = (
            [each for each in code.co_consts if isinstance(each, CodeType)] for code in (old, new)
        )
        if len(before) == len(after):
            for pair in zip(before, after, strict=True):
                self._replace(*pair)

    def _run_tests(self, items, limits, measured, writer):
        tracer = None
        if measured:
            include = [str(self._root / path) for path in measured]
            tracer = coverage.Coverage(data_file=None, config_file=False, include=include)
            tracer.set_option("run:disable_warnings", ["no-data-collected"])
            tracer.start()
        for item, following, limit in zip(items, [*items[1:], None], limits, strict=True):
            self._failures.clear()
            signal.setitimer(signal.ITIMER_PROF, limit.cpu_s)  # SIGPROF ends the process
            cpu_s, wall_s = time.process_time(), time.monotonic()
            item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
            cpu_s, wall_s = time.process_time() - cpu_s, time.monotonic() - wall_s
            lines = self._take_lines(tracer) if tracer else {}
            writer.send(
                Result(item.nodeid, "\n".join(self._failures) or None, cpu_s, wall_s, lines)
            )

    def _take_lines(self, tracer):
        data = tracer.get_data()
        lines = {
            os.path.relpath(filename, self._root): executed
            for filename in data.measured_files()
            if (executed := data.lines(filename))
        }
        data.erase()
        return lines


def _receive(reader, pid, test, limit):
    if not reader.poll(limit.wall_s):
        return Result(test, f"did not end within {limit.wall_s:.0f} s")
    try:
        result = reader.recv()
    except EOFError:
        end = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
        if (end.si_code, end.si_status) == (os.CLD_KILLED, signal.SIGPROF):
            return Result(test, f"used more than {limit.cpu_s:.0f} s of CPU time")
        raise NotRunError(f"the process ended in {test} with status {end.si_status}") from None
    if isinstance(result, NotRunError):
        raise result
    return result
