"""Runs each mutant against the tests that cover its line, and reports the survivors.

A mutant is noticed if a test fails with it, and the same tests then pass without it. A test that
loops is stopped by its CPU time, so a busy machine cannot make a mutant count as noticed; a test
that blocks has five times its usual duration plus 20 seconds, and without the mutant half of that.
Near and quick tests run first, up to a budget of CPU time per mutant.
"""

import importlib
import tempfile
from collections import Counter
from typing import NamedTuple

import pytest

from tests.checks.mutants.baseline import Baseline
from tests.checks.mutants.forks import Forks, Limit, NotRunError
from tests.checks.mutants.sites import find_sites, sample

IN_PROCESS = "not integration and not faults and not smoke"
FAR_TEST_WEIGHT = 4


class Package(NamedTuple):
    """Patterns of files, relative to the root."""

    sources: list[str]
    tests: list[str]
    with_slow_tests: bool = False


def expand(root, patterns):
    paths = [path for pattern in patterns for path in sorted(root.glob(pattern))]
    return list(dict.fromkeys(str(path.relative_to(root)) for path in paths))


def run(root, packages, options):
    """Returns the exit status: 0 if every mutant was judged, whether or not it survived."""
    trial = Trial(root, packages, options)
    tests = [path for name in options.packages for path in expand(root, packages[name].tests)]
    with tempfile.TemporaryDirectory(prefix="mutants-") as scratch:
        arguments = ["-qq", "--tb=short", "--timeout=0", "-p", "no:cacheprovider", "-m", IN_PROCESS]
        arguments += [f"--rootdir={root}", f"--basetemp={scratch}/tests"]
        pytest.main([*arguments, *(str(root / path) for path in dict.fromkeys(tests))], [trial])
    return trial.status


class Trial:
    """A pytest plugin that replaces the loop over the collected tests."""

    def __init__(self, root, packages, options):
        self.status = 1
        self._root = root
        self._packages = packages
        self._options = options
        self._sources = {name: expand(root, package.sources) for name, package in packages.items()}
        # A file that several packages list is sampled once, and judged by the last of them.
        self._package_of = {path: name for name in options.packages for path in self._sources[name]}

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self):
        from hypothesis import Phase, settings  # noqa: PLC0415 - pytest must import it first

        phases = [Phase.explicit, Phase.generate]
        settings.register_profile(
            "mutants", settings.default, database=None, derandomize=True, phases=phases
        )
        settings.load_profile("mutants")

    @pytest.hookimpl(tryfirst=True)
    def pytest_report_teststatus(self):
        return "", "", ""  # no dots from the forks

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session):
        if session.testsfailed or not session.items:
            print("mutants: the tests could not be collected")
            return True
        sites = self._sample()
        self._items = {item.nodeid: item for item in session.items}
        self._forks = Forks(self._root)
        session.config.pluginmanager.register(self._forks)
        measured = [path for paths in self._sources.values() for path in paths]
        baseline = Baseline(self._root, self._forks, measured)
        total = Counter()
        for name in self._options.packages:
            if chosen := [site for site in sites if self._package_of[site.path] == name]:
                total += self._judge_package(name, chosen, baseline)
        print(f"seed {self._options.seed}: {_summary(total)}")
        if baseline.failures:
            print(f"mutants: {len(baseline.failures)} tests fail without a mutant; fix them first")
        elif total and not total["not judged"]:
            self.status = 0
        return True

    def _sample(self):
        sites = []
        for path in self._package_of:
            importlib.import_module(path.removesuffix(".py").replace("/", "."))
            sites += find_sites(path, (self._root / path).read_text())
        if only := self._options.only:
            for name in sorted(set(only) - {site.name for site in sites}):
                print(f"mutants: these packages have no mutant {name}; its code may have changed")
            return [site for site in sites if site.name in only]
        print(f"mutants: sampling {self._options.count} of {len(sites)} sites")
        return sample(sites, self._options.seed, self._options.count)

    def _judge_package(self, name, sites, baseline):
        print(f"{name}: measuring coverage")
        files = expand(self._root, self._packages[name].tests)
        items = [item for test, item in self._items.items() if test.partition("::")[0] in files]
        if not self._packages[name].with_slow_tests:
            items = [item for item in items if not item.get_closest_marker("slow")]
        tests = list(baseline.passed(items))
        print(f"{name}: {len(sites)} mutants, {len(tests)} tests\n")
        verdicts = Counter()
        for site in sorted(sites, key=lambda site: (site.path, site.lines[0])):
            mutant = site.mutant(self._options.seed)
            try:
                verdict, reason = self._judge(mutant, tests)
            except NotRunError as error:
                verdict, reason = "not judged", str(error)
            verdicts[verdict] += 1
            if verdict != "noticed" or self._options.verbose:
                print(f"{verdict.upper()} {mutant.name} {mutant.path}:{mutant.lines[-1]}: {reason}")
                print(f"{mutant.diff()}\n")
        print(f"{name}: {_summary(verdicts)}\n")
        return verdicts

    def _judge(self, mutant, tests):
        covering = [
            t for t in tests if any(n in mutant.lines for n in t.lines.get(mutant.path, ()))
        ]
        if not covering:
            return "survived", "no test covers it"
        chosen = within_budget(covering, mutant.path, self._options.budget)
        items = [self._items[test.test] for test in chosen]
        limits = [Limit(2 + 5 * test.cpu_s, 20 + 5 * test.wall_s) for test in chosen]
        results = self._forks.run(items, limits, mutant=mutant)
        if not results[-1].failure:
            return "survived", f"ran {len(chosen)} of {len(covering)} covering tests"
        halved = [Limit(limit.cpu_s / 2, limit.wall_s / 2) for limit in limits[: len(results)]]
        control = self._forks.run(items[: len(results)], halved)[-1]
        if control.failure:
            raise NotRunError(f"{control.test} fails without the mutant\n{control.failure}")
        return "noticed", f"{results[-1].test}: {results[-1].failure.splitlines()[-1][:100]}"


def within_budget(tests, path, budget_s):
    """Quick tests first, preferring those in the folder that mirrors the source file's."""
    near = "/".join(["tests", *path.split("/")[1:-1], ""])
    chosen = []
    for test in sorted(
        tests, key=lambda test: test.cpu_s * (1 if test.test.startswith(near) else FAR_TEST_WEIGHT)
    ):
        if test.cpu_s <= budget_s or not chosen:
            chosen.append(test)
            budget_s -= test.cpu_s
    return chosen


def _summary(verdicts):
    share = verdicts["noticed"] / max(verdicts.total(), 1)
    return (
        f"{verdicts['noticed']} of {verdicts.total()} mutants noticed ({share:.0%}), "
        f"{verdicts['survived']} survived, {verdicts['not judged']} not judged"
    )
