"""Servers for ``ottla server``: each has a directory as its root, and a loopback address."""

import os
import random
import re
import shutil
import subprocess
from contextlib import contextmanager

from ottla.cli.deployment.install import Mode, install
from ottla.cli.deployment.join_file import JoinFile, decode
from ottla.cli.deployment.layout import Layout
from ottla.cli.deployment.machine import Account, Machine, Patience
from ottla.cli.deployment.start_checks import check_can_start
from ottla.cli.failure import CommandError
from ottla.client.profile import profile_file
from tests.support.commands import OTTLA

STOP_S = 60


def loopback_names(count):
    """Return addresses that no other test uses, so that the usual ports are free."""
    chance = random.SystemRandom()
    network = f"127.{chance.randrange(1, 255)}.{chance.randrange(256)}"
    return [f"{network}.{number}" for number in range(1, count + 1)]


def plan_directory():
    return profile_file("prod").with_suffix("")


def join_file_of(name):
    content = (plan_directory() / f"{name}.join").read_bytes()
    return decode(content, JoinFile, what=name, remedy="")


class LocalServer(Machine):
    """Its service is a child process, and its brokers run as the present user."""

    def __init__(self, root, name):
        super().__init__(Layout(root))
        self.root = root
        self.name = name
        self.process = None
        self.backups = None
        self.starts = 0
        self.clock_ahead_ms = 0
        self.sync_ms = 1.0
        self.unknown_names = set()
        self.hosts, self.further_addresses = {}, set()
        self.before_start = None
        """Is called after all checks, like another program that changes this server's files."""
        self.during_trial = None
        """Is called while the unit is tried, which takes long enough for systemd to act."""
        self._prepare()

    def install(self, *flags, join=None):
        """Do what ``ottla server install`` with these flags does."""
        mode = Mode.NEW if "--new" in flags else Mode.REPLACE if "--replace" in flags else Mode.JOIN
        install(join or join_file_of(self.name), self, mode)

    def stop(self):
        """Return the service's exit status."""
        self.stop_backups()
        process, self.process = self.process, None
        if process is None:
            return None
        process.terminate()
        return process.wait(STOP_S)

    def wipe(self):
        self.stop()
        shutil.rmtree(self.root)
        self._prepare()

    @contextmanager
    def impatient(self, **limits_s):
        """Let a wait of minutes or hours run out sooner."""
        self.patience = Patience(**limits_s)
        yield
        self.patience = Patience()

    @property
    def log(self):
        return (self.root / "log").read_text()

    def check_can_manage(self):
        pass

    def now_ms(self):
        return super().now_ms() + self.clock_ahead_ms

    fitting = 1

    def fitting_brokers(self):
        return self.fitting

    def addresses_of(self, name):
        return [] if name in self.unknown_names else self.hosts.get(name, [name])

    def has_address(self, address):
        return address in {self.name, *self.further_addresses}

    def sync_time_ms(self):
        return self.sync_ms

    def account(self):
        return Account(os.geteuid(), os.getegid())

    def why_cannot_start(self):
        if self.during_trial is not None:
            self.during_trial()
        return self._why_checks_fail()

    def why_cannot_run_program(self):
        return self._why_checks_fail()

    def _why_checks_fail(self):
        try:
            check_can_start(self.layout, self.now_ms())
        except CommandError as error:
            return error.message
        return None

    def last_lines(self):
        return "\n".join(self.log.splitlines()[-10:])

    def reload_units(self):
        pass

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def start(self):
        if self.before_start is not None:
            self.before_start()
        if not self.is_running():
            self.starts += 1
            with (self.root / "log").open("ab") as log:
                self.process = subprocess.Popen(
                    [*OTTLA, "server", "run", "--root", self.root],
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                )

    def restart(self):
        self.stop()
        self.start()

    def backup_account(self):
        return self.account()

    def backups_are_running(self):
        return self.backups is not None and self.backups.poll() is None

    def start_backups(self):
        """Run the unit's command with the unit's variables."""
        if self.backups_are_running():
            return
        (command,) = re.findall("ExecStart=(.*)", self.layout.backup_unit.read_text())
        with (self.root / "backup.log").open("ab") as log:
            self.backups = subprocess.Popen(
                ["/bin/sh", "-c", f"set -a; . {self.layout.backup_keys}; exec {command}"],
                env={},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def stop_backups(self):
        if self.backups is not None:
            self.backups.terminate()
            self.backups.wait(STOP_S)

    def last_lines_of_backups(self):
        return (self.root / "backup.log").read_text()

    def _prepare(self):
        self.layout.unit.parent.mkdir(parents=True)
        self.layout.configuration.mkdir()
        self.layout.settings.write_text(
            f'listen.host = "{self.name}"\noffsets.topic.num.partitions = 3\n'
        )


@contextmanager
def local_servers(directory, count):
    servers = [LocalServer(directory / name, name) for name in loopback_names(count)]
    try:
        yield servers
    finally:
        running = [each.process for each in servers if each.process is not None]
        running += [each.backups for each in servers if each.backups is not None]
        for process in running:
            process.kill()  # its brokers then stop at once, because their input closes
        for process in running:
            process.wait(STOP_S)
