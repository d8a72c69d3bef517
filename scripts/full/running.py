"""Runs one part within its limit, and judges it.

The part has its own process group, so that all of it can be stopped. It writes to a file, not to a
pipe, so that a server which it leaves behind cannot block the run.
"""

import contextlib
import fcntl
import os
import re
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

from compat.verdict import NOT_RUN_STATUS

PASSED: Final = "passed"
FAILED: Final = "failed"
NOT_RUN: Final = "not run"

_LOWEST_PRIORITY: Final = "19"
_POLL_S: Final = 0.2
_CLEANUP_S: Final = 120
"""How long an interrupted part may take to stop its brokers and to unmount its disks."""

# make takes its variables from the environment too, and a part of a part must not count as passed.
_NARROWING: Final = (
    *("QUICK", "ONLY", "WITHOUT", "CASE", "RELEASE", "BASE", "PYTEST_ADDOPTS"),
    *("MINUTES", "HISTORIES", "COUNT", "EXAMPLES", "TABLES", "RUNS"),
)
# make exits with 2 whatever its recipe's status was, and names that status in its last line.
_MAKE_DID_NOT_RUN: Final = re.compile(
    rf"^make(\[\d+\])?: \*\*\* .* {NOT_RUN_STATUS}\n\Z", re.MULTILINE
)


@contextlib.contextmanager
def alone(interruption: threading.Event) -> Iterator[None]:
    """Wait until no other ``.ci/full`` of this user runs a part, or until the interruption."""
    path = Path(os.environ.get("TMPDIR", "/tmp"), f"ottla-full-{os.getuid()}.lock")
    with path.open("a") as lock:
        if not _try_lock(lock.fileno()):
            print(f"Waiting for a part of another .ci/full, which holds {path}", flush=True)
            while not _try_lock(lock.fileno()) and not interruption.wait(_POLL_S):
                pass
        yield


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def run(
    command: Sequence[str],
    log: Path,
    limit_s: float,
    is_interrupted: Callable[[], bool],
    *,
    in_background: bool = False,
) -> str:
    """Return ``passed``, ``failed``, or one of ``failed`` and ``not run`` with ``: REASON``.

    In the background, a part has the lowest priority, and its output is shown only after a failure.
    """
    deadline_s = time.monotonic() + limit_s
    with log.open("wb") as output, log.open("rb") as written:
        process = subprocess.Popen(
            ["nice", "-n", _LOWEST_PRIORITY, *command] if in_background else command,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            env=environment(),
            start_new_session=True,
        )
        try:
            if in_background:
                # With autogroups, niceness counts only within a session, and this is a new one.
                with contextlib.suppress(OSError):
                    Path(f"/proc/{process.pid}/autogroup").write_text(_LOWEST_PRIORITY)
            while process.poll() is None and not is_interrupted() and time.monotonic() < deadline_s:
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(_POLL_S)
                if not in_background:
                    _show(written.read())
        finally:
            if was_stopped := process.poll() is None:
                _stop(process)
        if not in_background or process.returncode != 0:
            _show(written.read())
    if process.returncode == 0 and not was_stopped:
        return PASSED
    if is_interrupted():
        return f"{NOT_RUN}: interrupted"
    if was_stopped:
        return f"{FAILED}: stopped at its limit of {limit_s / 60:.0f} minutes"
    text = log.read_text(errors="replace")
    reasons = sorted(set(re.findall(r"^not run: (.*)", text, re.MULTILINE)))
    if reasons and _MAKE_DID_NOT_RUN.search(text):
        return f"{NOT_RUN}: {'; '.join(reasons)}"
    return FAILED


def environment() -> dict[str, str]:
    """Return the variables of a part."""
    return {
        "INSTALLER": "pip",  # as a newcomer's `make setup` does; the gate alone uses uv
        **{name: value for name, value in os.environ.items() if name not in _NARROWING},
        "MAKEFLAGS": "--no-print-directory",
    }


def _show(output: bytes) -> None:
    sys.stdout.buffer.write(output)
    sys.stdout.flush()


def _stop(process: subprocess.Popen[bytes]) -> None:
    """Interrupt the part as Ctrl-C does, so that it cleans up, and then kill what remains."""
    with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
        os.killpg(process.pid, signal.SIGINT)
        process.wait(_CLEANUP_S)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
