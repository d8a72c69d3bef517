"""What ``install`` and ``restart`` need of the operating system, besides files below a root."""

import os
import pwd
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NamedTuple

from ottla.cli.deployment import trial
from ottla.cli.deployment.backup_plan import BACKUP_USER
from ottla.cli.deployment.layout import BACKUP_UNIT, UNIT, USER, Layout, brokers_that_fit
from ottla.cli.failure import CommandError
from ottla.cli.server.broker_count import usable_cores
from ottla.common.runtime.memory import memory_limit_bytes
from ottla.common.security.identity import BROKER_NAME_PREFIX

PROGRAM_TIMEOUT_S: Final = 180.0
"""The timeout of a program, which is twice as long as the unit may take to stop."""

DATA_MODE: Final = 0o750

SYNCS_MEASURED: Final = 9
_BLOCK: Final = bytes(4096)
_FOR_ROOT: Final = "/usr/sbin:/sbin"
"""The directories that hold ``useradd``. They are not in the search path after Debian's ``su``."""
_HIDDEN_FROM_THE_UNIT: Final = ("/home/", "/root/")


class Account(NamedTuple):
    """The user that runs the brokers, and its group."""

    user: int
    group: int


class Patience(NamedTuple):
    """How long a command waits for what another command or server has to do first."""

    for_lock_s: float = 600.0
    """Ctrl-C ends ssh, but not the command on the server, which notices at its next output."""
    for_readmission_s: float = 120.0
    """A voter that has lost its data has to start before it can be readmitted."""
    for_sync_s: float = 3_600.0
    """A server that was replaced copies all its data."""


class Machine:
    """The server on which the command runs. ``python`` is the interpreter of its service."""

    def __init__(self, layout: Layout, *, python: str = sys.executable) -> None:
        self.layout = layout
        self.patience = Patience()
        self._python = python

    def check_can_manage(self) -> None:
        """Raise :exc:`CommandError` unless this process can install and start the unit."""
        if os.geteuid() != 0:
            raise CommandError("this command must run as root; repeat it with sudo")
        if not (self.layout.root / "run/systemd/system").is_dir():
            raise CommandError(
                "systemd is not running on this machine; use a server that has it, or follow "
                "docs/operations.md for other service managers"
            )
        if self._python.startswith(_HIDDEN_FROM_THE_UNIT):
            raise CommandError(
                f"the service cannot read {self._python}, which is in a home directory; install "
                "Ottla in /opt/ottla"
            )
        if (interpreter := os.path.realpath(self._python)).startswith(_HIDDEN_FROM_THE_UNIT):
            raise CommandError(
                f"the service cannot read the interpreter {interpreter}, because home directories "
                "are hidden from it; install Python elsewhere, as docs/servers.md describes, and "
                "create Ottla's virtual environment again with that Python"
            )

    def now_ms(self) -> int:
        """Return the time since 1970."""
        return time.time_ns() // 1_000_000

    def fitting_brokers(self) -> int:
        """Return how many brokers the cores and the memory allow."""
        return brokers_that_fit(cores=usable_cores(), memory_bytes=memory_limit_bytes())

    def addresses_of(self, name: str) -> list[str]:
        """Return the IP addresses of a name; none if it does not resolve."""
        try:
            found = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
        except OSError, UnicodeError:
            return []
        return [*dict.fromkeys(str(each[4][0]) for each in found)]

    def has_address(self, address: str) -> bool:
        """Return whether an IP address is one of this machine's."""
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        try:
            with socket.socket(family, socket.SOCK_DGRAM) as probe:
                probe.bind((address, 0))
                # With ip_nonlocal_bind, any address can be bound. This sends nothing.
                probe.connect(probe.getsockname())
        except OSError:
            return False
        return True

    def sync_time_ms(self) -> float:
        """Return the median time that the data disk takes to make a small write durable."""
        times_ms = []
        with tempfile.TemporaryFile(dir=self.layout.data, buffering=0) as file:
            for _ in range(SYNCS_MEASURED):
                started_s = time.monotonic()
                file.write(_BLOCK)
                os.fsync(file.fileno())
                times_ms.append((time.monotonic() - started_s) * 1000)
        return statistics.median(times_ms)

    def account(self) -> Account:
        """Return the brokers' user, after creating it if necessary."""
        return _system_account(USER, str(self.layout.data))

    def give_data_to(self, account: Account) -> None:
        """Let the brokers own their disk, and directories that root has restored there."""
        os.chown(self.layout.data, *account)
        self.layout.data.chmod(DATA_MODE)  # a new file system is readable for everyone
        for directory in self.layout.data.glob(f"{BROKER_NAME_PREFIX}*"):
            if directory.lstat().st_uid != account.user:
                _run("chown", "-RP", f"{account.user}:{account.group}", str(directory))

    def is_running(self) -> bool:
        """Return whether the service is active."""
        return _run("systemctl", "show", "--property=ActiveState", "--value", UNIT) == "active"

    def why_cannot_start(self) -> str | None:
        """Return why systemd could not start the service now; ``None`` if it could."""
        return trial.try_unit(self.layout, *self.account())

    def why_cannot_run_program(self) -> str | None:
        """Return why the service's user could not run Ottla, before there is a unit."""
        return trial.try_program(self.layout, *self.account())

    def last_lines(self) -> str:
        """Return the end of the service's log."""
        return trial.last_lines(UNIT)

    def reload_units(self) -> None:
        """Have systemd read the files of its units again."""
        _run("systemctl", "daemon-reload")

    def start(self) -> None:
        """Load the unit, and have the service run, now and after each boot."""
        self.reload_units()
        _run("systemctl", "enable", "--now", UNIT)

    def restart(self) -> None:
        """Stop the service, if it runs, and start it."""
        _run("systemctl", "restart", UNIT)

    def backup_account(self) -> Account:
        """Return the user of the backup service, after creating it if necessary."""
        return _system_account(BACKUP_USER, "/nonexistent")

    def backups_are_running(self) -> bool:
        """Return whether the backup service is active."""
        state = _run("systemctl", "show", "--property=ActiveState", "--value", BACKUP_UNIT)
        return state == "active"

    def start_backups(self) -> None:
        """Load the backup unit, and have it run now and whenever the brokers do."""
        _run("systemctl", "daemon-reload")
        _run("systemctl", "enable", BACKUP_UNIT)
        if not self.backups_are_running():
            _run("systemctl", "restart", BACKUP_UNIT)  # also ends the delay after a failure

    def stop_backups(self) -> None:
        """Stop the backup service, and keep it from starting."""
        _run("systemctl", "daemon-reload")
        _run("systemctl", "disable", "--now", BACKUP_UNIT)

    def last_lines_of_backups(self) -> str:
        """Return the end of the backup service's log."""
        return _run("journalctl", "--output=cat", "--lines=6", f"--unit={BACKUP_UNIT}")


def _system_account(name: str, home: str) -> Account:
    try:
        entry = pwd.getpwnam(name)
    except KeyError:
        options = ("--home-dir", home, "--shell", "/usr/sbin/nologin")
        _run("useradd", "--system", "--user-group", *options, name)
        entry = pwd.getpwnam(name)
    return Account(entry.pw_uid, entry.pw_gid)


@contextmanager
def acting_as(account: Account) -> Iterator[None]:
    """Use the brokers' permissions, so that no link in their directory can misdirect root."""
    before = Account(os.geteuid(), os.getegid())
    os.setegid(account.group)
    os.seteuid(account.user)
    try:
        yield
    finally:
        os.seteuid(before.user)
        os.setegid(before.group)


def _run(*command: str) -> str:
    try:
        done = subprocess.run(  # noqa: S603 -- nothing in it is from a join file
            command,
            check=False,
            capture_output=True,
            text=True,
            env={**os.environ, "PATH": f"{os.environ.get('PATH', os.defpath)}:{_FOR_ROOT}"},
            stdin=subprocess.DEVNULL,
            timeout=PROGRAM_TIMEOUT_S,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        reason = str(error)
    else:
        if done.returncode == 0:
            return done.stdout.strip()
        reason = done.stderr.strip()
    raise CommandError(f"{' '.join(command)} failed: {reason}; fix that, and repeat this command")
