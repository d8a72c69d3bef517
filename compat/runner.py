"""Installs what suites need, starts their clusters, and runs them.

Every suite that was asked for ends with at least one result. A missing prerequisite becomes "not
run"; a corrupt download, a failed build, and a suite that reports no case become failures.
"""

import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from compat import results
from compat.expectations import Expectations
from compat.installation import ensure
from compat.results import CaseResult, Outcome
from compat.suites.suite import Run, Suite, setup_result
from compat.targets import Start, Target
from compat.verdict import NotAvailableError, SetupFailedError


@dataclass(slots=True, kw_only=True)
class Runner:
    """One run of some suites against one kind of target."""

    start: Start
    directory: Path
    expected: Expectations
    quick: bool = False
    case: str | None = None
    jobs: int = 1
    install: Callable[[str], object] = ensure
    found: list[CaseResult] = field(default_factory=list)
    titles: dict[str, str] = field(default_factory=dict)
    seconds: dict[str, float] = field(default_factory=dict)
    """Duration of each suite that ran to its end."""
    version: str = ""
    """Of the target."""

    def run(self, suites: Sequence[Suite]) -> None:
        """Run the suites; those that need the same kind of cluster share one."""
        for shape in dict.fromkeys(suite.shape for suite in suites):
            ready = [suite for suite in suites if suite.shape == shape and self._prepare(suite)]
            if not ready:
                continue
            try:
                with self.start(shape, self.directory) as target:
                    self.version = target.version
                    light = [suite for suite in ready if suite.is_light]
                    self._run_on(target, light, at_once=len(light) or 1)
                    heavy = [suite for suite in ready if not suite.is_light]
                    self._run_on(target, heavy, at_once=self.jobs if self.quick else 1)
            except (NotAvailableError, SetupFailedError) as error:
                self.found += [_printed(setup_result(suite.name, error)) for suite in ready]

    def _prepare(self, suite: Suite) -> bool:
        if self.expected.target not in suite.targets:
            reason = NotAvailableError(f"it does not apply to the target {self.expected.target}")
            self.found.append(_printed(setup_result(suite.name, reason)))
            return False
        try:
            for component in suite.needs:
                self.install(component)
        except (NotAvailableError, SetupFailedError) as error:
            self.found.append(_printed(setup_result(suite.name, error)))
            return False
        return True

    def _run_on(self, target: Target, suites: Sequence[Suite], *, at_once: int) -> None:
        with ThreadPoolExecutor(at_once) as pool:
            for some in pool.map(partial(self._run_suite, target), suites):
                self.found += some
                results.save(self.found, self.directory / "results.jsonl")

    def _run_suite(self, target: Target, suite: Suite) -> list[CaseResult]:
        print(f"\n== {suite.name}: {suite.title}, against {target.name}", flush=True)
        started_s = time.monotonic()
        run = Run(
            suite=suite.name,
            target=target,
            directory=self.directory,
            quick=self.quick,
            wanted=self.case,
            why_left_out=partial(self.expected.why_left_out, suite.name),
            jobs=self.jobs,
        )
        found: list[CaseResult] = []
        try:
            found.extend(map(_printed, suite.cases(run)))
        except (NotAvailableError, SetupFailedError) as error:
            return [*found, _printed(setup_result(suite.name, error))]
        if all(result.outcome is Outcome.LEFT_OUT for result in found):
            nothing = (
                NotAvailableError(f"no case that can be run matches {self.case!r}")
                if self.case
                else SetupFailedError("the suite ran no case")
            )
            return [*found, _printed(setup_result(suite.name, nothing))]
        self.titles[suite.name] = suite.title
        self.seconds[suite.name] = time.monotonic() - started_s
        print(f"== {suite.name}: {self.seconds[suite.name]:.0f} s", flush=True)
        return found


def _printed(result: CaseResult) -> CaseResult:
    detail = f": {result.detail}" if result.detail else ""
    took = f" ({result.seconds:.1f} s)" if result.seconds else ""
    print(f"{result.outcome:9} {result.suite}: {result.case}{took}{detail}", flush=True)
    return result
