"""Tells three results of a check apart: passed, failed, and not run.

A check that cannot run on this machine prints ``not run: REASON`` and exits with status 77. A
failure outranks that. A failed download counts as "not run" only if its output shows that the
registry is unreachable or the machine lacks a prerequisite. Anything else is a failure: a wrong
checksum, a version that does not exist, a compiler error, an error that is not recognized.

Shell scripts run their downloads through this file, which needs only the standard library::

    python -P compat/verdict.py pip install duckdb
"""

import re
import subprocess
import sys
from collections.abc import Sequence
from typing import Final

NOT_RUN_STATUS: Final = 77

_LAST_LINES: Final = 8
_LINE_LENGTH_MAX: Final = 400

_WRONG_CHECKSUM: Final = re.compile(
    r"DO NOT MATCH THE HASHES"  # pip
    r"|EINTEGRITY"  # npm
    r"|checksum mismatch"  # Go
    r"|Checksum validation failed"  # Maven
    r"|Hash Sum mismatch|File has unexpected size"  # apt
    r"|verification failed for digest|unexpected commit digest"  # Docker
    r"|its SHA-256 is",  # ottla.tools.connect
    re.IGNORECASE,
)
_UNAVAILABLE: Final = re.compile(
    r"Connection (refused|reset|timed out)|(Read|Connect) timed out|i/o timeout"
    r"|Network is unreachable|No route to host|Cannot connect to proxy"
    r"|Name or service not known|nodename nor servname|Temporary failure (in name|resolving)"
    r"|no such host|Unknown host|Could not resolve (host|')|dial tcp"
    r"|Too ?Many ?Requests|Bad Gateway|Service Unavailable|Gateway Time-?out|too many 5\d\d error"
    r"|\b(ECONNREFUSED|ECONNRESET|ENOTFOUND|EAI_AGAIN|ETIMEDOUT)\b"  # npm
    r"|Could not transfer (artifact|metadata (?!/\.meta/))"  # Maven; /.meta is optional
    r"|Failed to fetch|Unable to locate package"  # apt
    r"|a password is required|sudo: (command )?not found"
    r"|requires go >=|toolchain not available",
    re.IGNORECASE,
)


class NotAvailableError(Exception):
    """This machine lacks something that a check needs, so the check is not run."""


class SetupFailedError(Exception):
    """A download was corrupt or a build failed, so the check that needs it has failed."""


def download_error(what: str, output: str) -> NotAvailableError | SetupFailedError:
    """Return the error for a download that failed with this output."""
    if line := _first_match(_WRONG_CHECKSUM, output):
        return SetupFailedError(f"{what} downloaded a file with a wrong checksum: {line}")
    if line := _first_match(_UNAVAILABLE, output):
        return NotAvailableError(f"{what} could not download: {line}")
    return build_error(what, output)


def build_error(what: str, output: str) -> SetupFailedError:
    """Return the error for a command that failed with this output."""
    return SetupFailedError(f"{what} failed: {' / '.join(output.splitlines()[-_LAST_LINES:])}")


def _first_match(pattern: re.Pattern[str], output: str) -> str:
    lines = (line.strip() for line in output.splitlines() if pattern.search(line))
    return next(lines, "")[:_LINE_LENGTH_MAX]


def conclude(*, has_failed: bool, not_run: Sequence[str] = ()) -> int:
    """Print one line for each part that was not run, and return the exit status."""
    for reason in not_run:
        print(f"not run: {' '.join(reason.split())}", flush=True)
    if has_failed:
        return 1
    return NOT_RUN_STATUS if not_run else 0


def status_of(error: NotAvailableError | SetupFailedError) -> int:
    """Report the error that ended a check, and return the exit status."""
    if isinstance(error, NotAvailableError):
        return conclude(has_failed=False, not_run=[str(error)])
    print(f"FAILED {error}", file=sys.stderr, flush=True)
    return 1


def main(command: Sequence[str]) -> int:
    """Run a command that downloads, pass its output on, and return 0, 1 or 77."""
    try:
        done = subprocess.run(
            command,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            check=False,
        )
    except FileNotFoundError:
        return status_of(NotAvailableError(f"{command[0]} is not installed"))
    sys.stderr.write(done.stdout)
    if done.returncode == 0:
        return 0
    return status_of(download_error(f"`{' '.join(command[:4])}`", done.stdout))


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
