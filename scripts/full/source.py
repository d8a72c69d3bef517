"""Decides which files can affect a part, and names their content by a digest.

1. Every file counts for every part, except pages, recorded results and the checks' own code.
   The simulation is such code, because no broker or client imports it. A part that only tests
   brokers and clients also ``ignores`` the integrations, such as ``ottla/celery``.
2. Those count for the parts whose ``reads`` match them.
3. A check's file brings its helpers, and the modules that it imports or names, which do the same.
   Helpers are ``tests/conftest.py`` and the rest of its folder, such as ``tests/deploy``, without
   test modules. So programs and data that are opened by path are included.

A result survives other commits and rebases. But one with an uncommitted input ends when that is
committed, because some parts test a clone, and so did not see the change.
"""

from __future__ import annotations

import hashlib
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from compat.checkout import RESULT_FILES, changed_files, matches, tracked_files

_TEXTS: Final = ("*.md", "docs/*", *RESULT_FILES)
_CHECKS: Final = (
    *("tests/*", "benchmarks/*", "compat/suites/*", "compat/expectations.toml"),
    *(".ci/*", ".github/*", "scripts/full/*", "ottla/simulation/*"),
)
_FOLDER: Final = re.compile(r"(tests|benchmarks|compat)/[^/]+/")
_PACKAGE: Final = r"(?:tests|compat|benchmarks|ottla\.simulation)"
_MODULE: Final = re.compile(rf"\b{_PACKAGE}(?:\.\w+)+")
_IMPORT: Final = re.compile(rf"from ({_PACKAGE}[\w.]*) import (\([^)]*\)|.*)")


class Source:
    """The files of a checkout, as they were when this was created."""

    def __init__(self, root: Path) -> None:
        self._digests: dict[str, bytes] = {}
        self._common: set[str] = set()
        self._helpers: dict[str, set[str]] = {}
        self._modules: dict[str, set[str]] = {}
        changed = set(changed_files(root))
        for name in changed.union(tracked_files(root)):
            file = root / name
            content = file.read_bytes() if file.is_file() else b""
            state = f"{name in changed} {os.access(file, os.X_OK)} "
            self._digests[name] = hashlib.sha256(state.encode() + content).digest()
            if matches(name, _TEXTS):
                continue
            if not matches(name, _CHECKS):
                self._common.add(name)
                continue
            if (folder := _FOLDER.match(name)) and not Path(name).match("test_*.py"):
                self._helpers.setdefault(folder[0], set()).add(name)
            is_python = name.endswith(".py")
            self._modules[name] = set(_named_modules(content.decode())) if is_python else set()

    def inputs(self, reads: str, ignores: str = "") -> set[str]:
        """Return the files that can affect a part with these patterns."""
        patterns = reads.split()
        found: set[str] = set()
        added = {name for name in self._digests if matches(name, patterns)}
        while added:
            found |= added
            added = {each for name in added for each in self._brought_by(name)} - found
        ignored = {name for name in self._common if matches(name, ignores.split())}
        return (self._common - ignored) | (found & self._digests.keys())

    def digest(self, reads: str, ignores: str, command: str) -> str:
        """Return a text that changes with the command, and with any of the :meth:`inputs`."""
        digest = hashlib.sha256(command.encode())
        for name in sorted(self.inputs(reads, ignores)):
            digest.update(b"\0" + name.encode() + b"\0" + self._digests[name])
        return digest.hexdigest()[:16]

    def _brought_by(self, name: str) -> Iterator[str]:
        if name not in self._modules:
            return
        if folder := _FOLDER.match(name):
            yield from self._helpers.get(folder[0], ())
        if name.startswith("tests/"):
            yield "tests/conftest.py"
        for module in self._modules[name]:
            path = module.replace(".", "/")
            yield from (f"{path}.py", f"{path}/__init__.py", f"{path}/__main__.py")


def _named_modules(text: str) -> Iterator[str]:
    """Yield what may be a module of the checks. A name that has no file does no harm."""
    yield from _MODULE.findall(text)
    for package, names in _IMPORT.findall(text):
        yield from (f"{package}.{name}" for name in re.findall(r"\w+", names))
