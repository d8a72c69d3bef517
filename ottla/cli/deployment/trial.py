"""Tries whether the service could start, without starting or stopping it.

Root reads every file and has its own variables, so its view proves nothing. In a trial, systemd
runs a temporary copy of the unit with all its overrides. :data:`TRIAL_VARIABLE` makes that copy
run :mod:`.start_checks` instead of the brokers. While systemd has no unit, the trial is a child
process with the service's user and variables.
"""

import os
import re
import shlex
import stat
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from ottla.cli.deployment.files import PUBLIC, write_file
from ottla.cli.deployment.layout import UNIT, USER, Layout
from ottla.cli.deployment.unit import service_command

TRIAL_VARIABLE: Final = "OTTLA_SERVER_TRIAL"
WITHOUT_UNIT: Final = "without-unit"
"""The variable's value in a trial that can only assume which user runs the brokers."""

TRIAL_UNIT: Final = "ottla-trial.service"
TRIAL_TIMEOUT_S: Final = 120
"""A trial takes a second or two, and longer with very many files or on an overloaded server."""

LINES_SHOWN: Final = 10

_NOT_LOADABLE: Final = frozenset({"bad-setting", "error", "masked"})
_SEARCH_PATH: Final = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_ASSIGNMENT: Final = re.compile(r"\s*([A-Za-z_]\w*)\s*=(.*)")

_OVERRIDES: Final = f"""
[Service]
Environment={TRIAL_VARIABLE}=1
Type=oneshot
Restart=no
TimeoutStartSec={TRIAL_TIMEOUT_S}
# These concern the real service, which may be running.
ExecStartPost=
ExecStop=
ExecStopPost=
RuntimeDirectoryPreserve=yes
StandardOutput=journal
StandardError=journal
# The trial's errors are not those of the server.
SyslogIdentifier=ottla-trial
"""


def try_unit(layout: Layout, user: int, group: int) -> str | None:
    """Return why systemd could not start the service; ``None`` if it could."""
    _call("systemctl", "daemon-reload")
    _, state = _call("systemctl", "show", "--property=LoadState", "--value", UNIT)
    if state in _NOT_LOADABLE:
        _, details = _call("systemd-analyze", "verify", UNIT)
        return f"systemd rejects its unit ({state}); correct 'systemctl cat {UNIT}'\n{details}"
    if state != "loaded":
        return try_program(layout, user, group)
    file, began_s = layout.unit.with_name(TRIAL_UNIT), time.time()
    write_file(file, trial_unit_text(_call("systemctl", "cat", UNIT)[1]).encode(), PUBLIC)
    try:
        _call("systemctl", "daemon-reload")
        has_passed, output = _call("systemctl", "start", TRIAL_UNIT)
    finally:
        _call("systemctl", "reset-failed", TRIAL_UNIT)
        file.unlink(missing_ok=True)
    if has_passed:
        return None
    return _explained(last_lines(TRIAL_UNIT, f"--since=@{began_s:.6f}") or output)


def try_program(layout: Layout, user: int, group: int) -> str | None:
    """Return why the service's user could not run the service; ``None`` if it could."""
    variables = {"PATH": _SEARCH_PATH, **service_variables(layout), TRIAL_VARIABLE: WITHOUT_UNIT}
    account: dict[str, Any] = {
        "user": user,
        "group": group,
        "extra_groups": os.getgrouplist(USER, group),
    }
    has_passed, output = _call(
        *service_command(),
        f"--root={layout.root}",
        env=variables,
        cwd="/",
        **(account if user != os.geteuid() else {}),
    )
    return None if has_passed else _explained("\n".join(output.splitlines()[-LINES_SHOWN:]))


def trial_unit_text(unit_and_overrides: str) -> str:
    """Return the unit of a trial: how the service runs, without its effects on other units."""
    lines: list[str] = []
    section = ""
    for line in unit_and_overrides.splitlines():
        if re.fullmatch(r"\s*\[\w+\]\s*", line):
            section = line.strip()
            lines.append(section)
        elif section == "[Service]":
            lines.append(line)
        elif found := re.match(r"\s*(?:Condition|Assert)(.*)", line):
            lines.append(f"Assert{found[1]}")  # a condition that does not hold is no failure
    return "\n".join([*lines, _OVERRIDES])


def service_variables(layout: Layout) -> dict[str, str]:
    """Return the variables in ``server.env``, except for values that span lines."""
    file = layout.configuration / "server.env"
    lines = file.read_text(errors="replace").splitlines() if file.exists() else []
    assignments = filter(None, map(_ASSIGNMENT.match, lines))
    return {each[1]: _unquoted(each[2].strip()) for each in assignments}


def _unquoted(value: str) -> str:
    with suppress(ValueError):
        return "".join(shlex.split(value)) if value.startswith(("'", '"')) else value
    return value


def last_lines(unit: str, *options: str) -> str:
    """Return the end of a unit's log; nothing if the journal cannot be read."""
    _call("journalctl", "--sync")
    is_read, lines = _call(
        "journalctl",
        "--quiet",
        "--output=cat",
        f"--unit={unit}",
        f"--lines={LINES_SHOWN}",
        *options,
        stderr=subprocess.DEVNULL,
    )
    return lines if is_read else ""


def _explained(output: str) -> str:
    """Return Ottla's own errors, which have a remedy, or else all output with a remedy."""
    lines = output.splitlines()
    if errors := [each.removeprefix("ottla: ") for each in lines if each.startswith("ottla: ")]:
        return "\n".join(errors)
    if (private := next(_private_paths(), None)) is not None:
        return f"the user {USER} cannot read {private}; run: sudo chmod -R a+rX {sys.prefix}"
    return (
        f"its trial failed; check the installation in {sys.prefix} and 'systemctl cat {UNIT}'. "
        f"The last lines were:\n{output}"
    )


def _private_paths() -> Iterator[Path]:
    """Find what ``pip`` has installed under a strict umask, which keeps Python from starting."""
    if sys.prefix == sys.base_prefix:
        return
    for parent, _, files in os.walk(sys.prefix):
        for path in (Path(parent), *(Path(parent, name) for name in files)):
            if "__pycache__" not in path.parts and not path.lstat().st_mode & stat.S_IROTH:
                yield path


def _call(*command: str, stderr: int = subprocess.STDOUT, **options: Any) -> tuple[bool, str]:  # noqa: ANN401 -- of subprocess
    """Return whether a program has succeeded, and its output."""
    try:
        done = subprocess.run(  # noqa: S603 -- nothing in it is from a join file
            command,
            check=False,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
            errors="replace",
            timeout=2 * TRIAL_TIMEOUT_S,
            **options,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return False, str(error)
    return done.returncode == 0, done.stdout.strip()
