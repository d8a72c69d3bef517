"""Names the commit that a score or a benchmark result belongs to.

A result belongs to a commit only if the checkout has no other changes, untracked files included.
The files that hold results do not count, so that one run after another can write them.
"""

from __future__ import annotations

import subprocess
from pathlib import Path
from typing import Final

_RESULT_FILES: Final = (
    "compat/recorded",
    "docs/compatibility.md",
    "benchmarks/results",
    "docs/benchmarks.md",
    "docs/benchmarks-*.png",
)
_FILES_SHOWN_MAX: Final = 5


class NoCommitError(Exception):
    """The files in the checkout are not those of a commit."""


def clean_commit(root: Path) -> str:
    """Return the checked-out commit; raise :exc:`NoCommitError` if the files differ from it."""
    excluded = (f":(exclude){pattern}" for pattern in _RESULT_FILES)
    status = _git(root, "status", "--porcelain", "--untracked-files=normal", "--", ".", *excluded)
    if changed := [line[3:] for line in status.splitlines()]:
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


def _git(root: Path, *arguments: str) -> str:
    try:
        return subprocess.run(
            ["git", "-C", root, *arguments], capture_output=True, text=True, check=True
        ).stdout
    except (OSError, subprocess.CalledProcessError) as error:
        raise NoCommitError(f"git cannot name the commit of {root}; use a git clone") from error
