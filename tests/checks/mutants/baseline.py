"""Runs the tests without a mutant, and records the lines and the time of each.

A test file's record is cached until that file, or a source file that it executed, changes. A record
that is stale for another reason can only hide a test from a mutant, so it never raises the share.
"""

import hashlib
import json
from itertools import groupby

from tests.checks.mutants.forks import Limit, Result

LIMIT = Limit(cpu_s=120, wall_s=300)


class Baseline:
    def __init__(self, root, forks, measured):
        self.failures = []
        self._root = root
        self._forks = forks
        self._measured = measured
        self._results = {}
        self._hashes = {path: self._hash(path) for path in measured}

    def passed(self, items):
        """The results of those tests that pass. The others are added to ``failures``."""
        for path, group in groupby(items, lambda item: item.nodeid.partition("::")[0]):
            if path not in self._results:
                tests = list(group)
                self._hashes[path] = self._hash(path)
                self._results[path] = self._cached(path, tests) or self._measure(path, tests)
            yield from (result for result in self._results[path] if not result.failure)

    def _cached(self, path, items):
        try:
            record = json.loads(self._cache_file(path).read_text())
        except FileNotFoundError, json.JSONDecodeError:
            return None
        results = [Result(*result) for result in record["results"]]
        same_tests = [result.test for result in results] == [item.nodeid for item in items]
        return results if same_tests and record["hashes"].items() <= self._hashes.items() else None

    def _measure(self, path, items):
        results = self._forks.run(items, [LIMIT] * len(items), measured=self._measured)
        failures = [result for result in results if result.failure]
        self.failures += failures
        for result in failures:
            print(f"FAILS WITHOUT A MUTANT {result.test}\n{result.failure}\n")
        if not failures:
            used = {path}.union(*(result.lines for result in results))
            record = {"hashes": {name: self._hashes[name] for name in used}, "results": results}
            self._cache_file(path).parent.mkdir(parents=True, exist_ok=True)
            self._cache_file(path).write_text(json.dumps(record))
        return results

    def _cache_file(self, path):
        return (self._root / ".mutants" / path).with_suffix(".json")

    def _hash(self, path):
        return hashlib.sha256((self._root / path).read_bytes()).hexdigest()
