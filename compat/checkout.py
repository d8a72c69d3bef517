"""Names the commit that a score or a benchmark result belongs to.

A result belongs to a commit only if the checkout has no other changes, untracked files included.
The files that hold results do not count, so that one run after another can write them.
"""

import subprocess
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Final

RESULT_FILES: Final = (
    "compat/recorded/*",
    "docs/compatibility.md",
    "benchmarks/results/*",
    "docs/benchmarks.md",
    "docs/benchmarks-*.png",
)
_FILES_SHOWN_MAX: Final = 5


class NoCommitError(Exception):
    """The files in the checkout are not those of a commit."""


def clean_commit(root: Path) -> str:
    """Return the checked-out commit; raise :exc:`NoCommitError` if the files differ from it."""
    if changed := [name for name in changed_files(root) if not matches(name, RESULT_FILES)]:
        raise NoCommitError(
            f"the checkout is modified ({', '.join(changed[:_FILES_SHOWN_MAX])}); "
            "commit the changes or use a clean clone"
        )
    return _git(root, "rev-parse", "--short", "HEAD").strip()


def commit_if_clean(root: Path) -> str | None:
    """Return the checked-out commit, or ``None`` if the files are not those of a commit."""
    try:
        return clean_commit(root)
    except NoCommitError:
        return None


def changed_files(root: Path) -> list[str]:
    """Return the names of the files that were added, changed or deleted since the last commit."""
    status = _git(root, "status", "--porcelain", "-z", "--no-renames", "--untracked-files=all")
    return [entry[3:] for entry in status.split("\0")[:-1]]


def matches(name: str, patterns: Iterable[str]) -> bool:
    """Whether a file's name matches one of the patterns, in which ``*`` also matches ``/``."""
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _git(root: Path, *arguments: str) -> str:
    try:
        return subprocess.run(
            ["git", "-C", root, *arguments], capture_output=True, text=True, check=True
        ).stdout
    except (OSError, subprocess.CalledProcessError) as error:
        raise NoCommitError(f"git cannot name the commit of {root}; use a git clone") from error
