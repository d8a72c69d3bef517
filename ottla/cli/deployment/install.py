"""Implements ``ottla server install``: makes this server, then the cluster, match a join file.

Every step may be repeated. Whether the server is new is decided by its data directories alone.
They are created here, with the cluster's id, and only

* with ``--new`` on the plan's first server, if nothing suggests that the cluster exists, or
* after the running cluster has confirmed that it does not know these brokers, or
* with ``--replace``, after it has confirmed that they are down. It then also readmits the voter.

``server.json`` follows the directories, so one without them means that data is missing.
"""

import fcntl
import os
import ssl
import uuid
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager
from enum import Enum, auto
from hashlib import sha256
from pathlib import Path
from typing import Final

from ottla.cli.client_loop import run_client
from ottla.cli.deployment import backup_service, checks
from ottla.cli.deployment.admission import (
    admit_founder,
    admit_plan,
    describe_controller,
    installer_admin,
)
from ottla.cli.deployment.backup_plan import BACKUP_USER
from ottla.cli.deployment.converge import agree_on_plan, converge, readmit
from ottla.cli.deployment.files import FOR_GROUP, PRIVATE, PUBLIC, write_file
from ottla.cli.deployment.founding import advice_without_peers
from ottla.cli.deployment.handshakes import (
    CERTIFICATE_NOT_ACCEPTED,
    RELOADED_WITHIN_S,
    presented_certificate,
    why_not_serving,
)
from ottla.cli.deployment.join_file import (
    ADMINISTRATOR,
    JoinFile,
    credential_names,
    encode,
)
from ottla.cli.deployment.layout import (
    GRPC_PORT,
    Installation,
    broker_settings,
    ports_to_open,
)
from ottla.cli.deployment.machine import Account, Machine, acting_as
from ottla.cli.deployment.trial import service_variables
from ottla.cli.deployment.unit import unit_text
from ottla.cli.deployment.waiting import is_ready_soon, restart, wait_ready, wait_synced, wait_until
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.client.admin.backup_reports import forget_reports
from ottla.common.config.addresses import Address
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.security.certificates import checked_credential, expiry_ms
from ottla.common.security.identity import INSTALLER
from ottla.model.errors import InvalidConfigError
from ottla.model.ids import BrokerId
from ottla.model.server_plan import IDS_PER_SERVER, server_number
from ottla.model.wording import counted
from ottla.storage.directory.claim import claim_directory
from ottla.storage.directory.quorum_voters import METADATA_DIRECTORY, remember_voters

_ALL_LOST: Final = "If most servers are lost, restore a backup, or make a plan with a new name"

_CONFIGURATION_MODE: Final = 0o755
_DATA_MODE: Final = 0o750


class Mode(Enum):
    """What may happen if the server has no data."""

    JOIN = auto()
    NEW = auto()
    REPLACE = auto()


def print_files(join: JoinFile, machine: Machine) -> None:
    """Show what would be installed, without the secrets."""
    layout = machine.layout
    installed = layout.installed()
    installation = _installation(join, machine, installed.broker_ids if installed else ())
    print(f"# {layout.unit}\n{unit_text()}")
    print(f"# {layout.installation}\n{encode(installation).decode()}")
    if join.cluster.backups is not None:
        print(f"# {layout.backup_unit}\n{backup_service.unit_text(installation, layout)}")
    names = credential_names(join.server, installation.brokers)
    print("# Certificates and keys", layout.authorities, *map(layout.credential, names), sep="\n")
    for settings in broker_settings(installation, layout, service_variables(layout)):
        print(f"\n# Settings of broker {settings['node.id']}, derived at each start")
        print("\n".join(f"{key}={text}" for key, text in settings.items()))


def install(join: JoinFile, machine: Machine, mode: Mode) -> None:
    """Install a join file; raises :exc:`CommandError` with what to do before repeating it."""
    machine.check_can_manage()
    checks.check_time(join, machine.now_ms())
    checks.check_names(join, machine, with_peers=False)
    try:
        with _locked(machine.layout.configuration, machine.patience.for_lock_s):
            _Installer(join, machine, mode).run()
    except BrokenPipeError:
        raise
    except OSError as error:
        raise CommandError(
            f"cannot use {error.filename or machine.layout.data}: {error.strerror}; fix that, and "
            "repeat this command"
        ) from error


@contextmanager
def _locked(directory: Path, within_s: float) -> Iterator[None]:
    _make_directory(directory, _CONFIGURATION_MODE)
    descriptor = os.open(directory, os.O_RDONLY)

    def lock() -> str | None:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return "another installation is running on this server"
        return None

    try:
        wait_until(lock, within_s, "repeat this command when it has ended")
        yield
    finally:
        os.close(descriptor)


def _make_directory(directory: Path, mode: int) -> None:
    if not directory.is_dir():
        directory.mkdir(parents=True)
        directory.chmod(mode)  # whatever the umask


def _installation(join: JoinFile, machine: Machine, known: Collection[int]) -> Installation:
    """The number of brokers changes only on request, and never leaves out a ``known`` one."""
    least = max((each % IDS_PER_SERVER + 1 for each in known), default=1)
    if (wanted := join.server.brokers) is not None and wanted < least:
        say(f"{join.server_name} keeps its {least} brokers; to have fewer, replace the server")
    fitting = min(machine.fitting_brokers(), join.cluster.fitting_brokers_max)
    brokers = max(wanted or 1, least) if known else wanted or fitting
    return Installation(
        cluster=join.cluster, server_name=join.server_name, brokers=brokers, ancestry=join.ancestry
    )


class _Installer:
    def __init__(self, join: JoinFile, machine: Machine, mode: Mode) -> None:
        self._join = join
        self._machine = machine
        self._layout = machine.layout
        self._mode = mode
        self._installed = self._layout.installed()
        self._with_data = checks.brokers_with_data(join, self._layout)
        self._installation = _installation(join, machine, self._with_data)
        self._is_empty = self._installation.broker_ids[0] not in self._with_data
        """The first broker's directory is created last, so this holds until all exist."""
        self._founds = mode is Mode.NEW and self._is_empty
        self._was_member = False

    @property
    def _without_data(self) -> list[BrokerId]:
        return [each for each in self._installation.broker_ids if each not in self._with_data]

    def run(self) -> None:
        join, layout = self._join, self._layout
        self._check()
        if not self._founds:
            admit_plan(join, self._installed, layout, self._machine.now_ms())
        account = self._machine.account()
        self._machine.give_data_to(account)
        self._write_credentials(account)
        if self._without_data and not self._founds:
            self._ask_cluster()
            self._write_credentials(account)  # there may be more brokers now
        if self._without_data:
            say(f"open these TCP ports of {join.server_name}:")
            say(ports_to_open(self._installation.brokers))
        with acting_as(account):
            self._create_directories()
        write_file(layout.installation, encode(self._installation), PUBLIC)
        write_file(layout.unit, unit_text().encode(), PUBLIC)
        self._start()
        if self._awaits_other_servers():
            self._install_backups(has_cluster=False)
            print(f"{join.server_name} is installed, and waits for the other servers")
            return
        self._wait_for_brokers()
        is_joining = layout.joining.exists()
        if self._with_admin(lambda admin: self._adapt_cluster(admin, is_joining=is_joining)):
            layout.joining.unlink(missing_ok=True)
        self._install_backups(has_cluster=True)
        brokers = counted(self._installation.brokers, "broker")
        print(f"{join.server_name} runs {brokers} of {join.cluster.name}")

    def _check(self) -> None:
        join, machine = self._join, self._machine
        broker_settings(self._installation, self._layout, service_variables(self._layout))
        if self._without_data:
            checks.check_names(join, machine, with_peers=True)
        checks.check_addresses(self._installation, machine)
        if not self._without_data:
            if not machine.is_running():
                checks.check_ports(self._installation, self._layout, self._with_data)
            return
        if self._founds:
            admit_founder(join, self._installed, machine.now_ms())
        running = self._installed.broker_ids if self._installed and machine.is_running() else []
        checks.check_ports(self._installation, self._layout, set(self._without_data) - set(running))
        _make_directory(self._layout.data, _DATA_MODE)
        checks.check_disk(machine)
        if self._installed is None:
            checks.check_program(join, machine)

    def _write_credentials(self, account: Account) -> None:
        """The CAs come first: a broker that has loaded a new certificate has loaded them, too."""
        write_file(self._layout.authorities, self._join.cluster.authorities.encode(), PUBLIC)
        for name in credential_names(self._join.server, self._installation.brokers):
            if not self._keeps_credential(name):
                content = self._join.credentials[name].encode()
                mode = PRIVATE if name == INSTALLER else FOR_GROUP
                write_file(self._layout.credential(name), content, mode, group=account.group)

    def _keeps_credential(self, name: str) -> bool:
        if not self._join.keeps_credentials:
            return False
        try:
            present = self._layout.credential(name).read_bytes()
            checked_credential(present, name, self._join.cluster.authorities.encode())
        except FileNotFoundError, InvalidConfigError:
            return False
        return expiry_ms(present) > self._machine.now_ms()

    def _install_backups(self, *, has_cluster: bool) -> None:
        """Make the backup service match the plan; last, so that no broker waits for a bucket."""
        installation, machine = self._installation, self._machine
        if (secrets := self._join.backup_secrets) is not None:
            keeps = self._keeps_credential(BACKUP_USER)
            backup_service.configure(installation, secrets, machine, keeps_credential=keeps)
            backup_service.start(installation, machine, waits=has_cluster)
        elif backup_service.is_installed(self._layout):
            backup_service.stop(machine)
            if has_cluster:
                self._with_admin(forget_reports)
            backup_service.remove(self._layout)

    def _check_reaches_a_peer(self) -> None:
        problems = self._problems_of_peers()
        if None in problems.values() or (not self._is_empty and self._machine.is_running()):
            return
        tried = "; ".join(f"{address}: {problem}" for address, problem in problems.items())
        join, now_ms = self._join, self._machine.now_ms()
        founding = advice_without_peers(
            join.cluster, join.server_name, self._installed, now_ms=now_ms
        )
        otherwise = founding if founding and self._mode is Mode.JOIN else _ALL_LOST
        if CERTIFICATE_NOT_ACCEPTED in tried:
            otherwise = "If the CA was replaced, use a join file of the latest plan"
        raise CommandError(
            f"{self._join.server_name} reaches no other server of {self._join.cluster.name} "
            f"({tried or 'there is none'}); start one, and open its ports. {otherwise}"
        )

    def _ask_cluster(self) -> None:
        """Check with the running cluster that brokers may start with empty directories."""
        join, name = self._join, self._join.server_name
        self._check_reaches_a_peer()
        cluster = self._with_admin(lambda admin: admin.describe_cluster())
        if (peer := self._with_admin(describe_controller)) is None:
            raise CommandError(
                f"{name} reaches no controller of {join.cluster.name}, so it cannot join; start "
                f"the other servers, and open their ports. {_ALL_LOST}"
            )
        own = [b for b in cluster.brokers if server_number(b.broker_id) == join.server.number]
        lost = [each for each in own if each.broker_id not in self._with_data]
        if any(not each.is_fenced for each in lost):
            raise CommandError(
                f"the brokers of {name} still count as running, but their data is not in "
                f"{self._layout.data}; mount its disk, or stop the service ottla-server and repeat "
                f"this command. {_ALL_LOST}"
            )
        if lost and self._mode is not Mode.REPLACE:
            raise CommandError(
                f"{name} is a server of {join.cluster.name}, but its data is not in "
                f"{self._layout.data}; mount its disk or, if that is permanently lost, repeat this "
                "command with --replace"
            )
        self._was_member = bool(lost)
        known = [*self._with_data, *(each.broker_id for each in lost)]
        self._installation = _installation(join, self._machine, known)
        if peer.machine is not None:
            host = next(b.address.host for b in cluster.brokers if b.broker_id == peer.broker_id)
            checks.check_clock_of_peer(name, host, self._machine.now_ms() - peer.machine.now_ms)

    def _create_directories(self) -> None:
        file_system, first = PosixFileSystem(), self._installation.broker_ids[0]
        if self._is_empty and not self._was_member:
            file_system.replace(self._layout.joining, b"")
        for broker_id in reversed(self._without_data):
            directory = self._layout.directory(broker_id)
            if self._founds and broker_id == first:
                file_system.make_directory(directory)
                remember_voters(directory, frozenset({first}), file_system=file_system)
            lock, _ = claim_directory(
                directory,
                file_system=file_system,
                cluster_id=self._join.cluster.cluster_id,
                node_id=broker_id,
                new_directory_id=uuid.uuid4(),
            )
            lock.release()
        file_system.sync_directory(self._layout.data)

    def _start(self) -> None:
        installation, layout = self._installation, self._layout
        directories = map(layout.directory, installation.broker_ids)
        have_run = all((each / METADATA_DIRECTORY).exists() for each in directories)
        checks.check_service(self._machine, f"{installation.server_name} is not installed")
        was_running = self._machine.is_running()
        self._machine.start()
        if not was_running or have_run:
            return
        if self._mode is Mode.REPLACE:
            # The cluster cannot be in sync before the lost brokers are back, so waiting is futile.
            self._machine.restart()
        else:
            restart(installation, self._machine)

    def _awaits_other_servers(self) -> bool:
        """Return whether this server lacks a majority until other servers are installed.

        That happens to the first server after a restore, or once certificates have expired.
        """
        if self._without_data or is_ready_soon(self._installation, self._machine):
            return False
        serving = 1 + [*self._problems_of_peers().values()].count(None)
        return 2 * serving <= len(self._join.cluster.servers)

    def _problems_of_peers(self) -> dict[Address, str | None]:
        cluster = self._join.cluster
        names = (each.name for each in cluster.servers + cluster.removed)
        peers = (Address(name, GRPC_PORT) for name in names if name != self._join.server_name)
        return {each: why_not_serving(each, cluster.authorities) for each in peers}

    def _wait_for_brokers(self) -> None:
        installation = self._installation
        if self._mode is Mode.REPLACE:
            within_s = self._machine.patience.for_readmission_s
            self._with_admin(lambda admin: readmit(admin, installation.broker_ids[0], within_s))
        wait_ready(installation, self._machine)
        wait_until(
            self._why_not_reloaded,
            RELOADED_WITHIN_S,
            "look for tls.certificates_rejected in 'journalctl -u ottla-server', fix its cause, "
            "and repeat this command",
        )
        # Withdrawing a CA closes the connections that it vouched for, also between brokers.
        trusted = self._installed.cluster.authorities if self._installed else ""
        if self._mode is Mode.REPLACE or trusted not in self._join.cluster.authorities:
            wait_synced(installation, self._machine)

    def _why_not_reloaded(self) -> str | None:
        join = self._join
        _, *names = credential_names(join.server, self._installation.brokers)
        for port, name in enumerate(names, GRPC_PORT):
            address = Address(join.server_name, port)
            try:
                presented = presented_certificate(address, join.cluster.authorities)
            except OSError as error:
                return f"{address} does not present a valid certificate ({error})"
            if ssl.DER_cert_to_PEM_cert(presented) not in self._layout.credential(name).read_text():
                return f"{address} has not loaded its new certificate"
        return None

    async def _adapt_cluster(self, admin: Admin, *, is_joining: bool) -> bool:
        await agree_on_plan(admin, self._join, self._join.server_name, None)
        await self._set_new_password(admin, is_joining=is_joining)
        return await converge(admin, self._join.cluster, is_joining=is_joining)

    async def _set_new_password(self, admin: Admin, *, is_joining: bool) -> None:
        """Apply the plan's password once, so that a later change or removal of it lasts."""
        join, file = self._join, self._layout.applied_password
        digest = sha256(f"{join.cluster.cluster_id} {join.password}".encode()).hexdigest().encode()
        if file.exists():
            is_new = file.read_bytes() != digest
        else:
            is_new = not (is_joining and await admin.list_users())
        if is_new:
            await admin.set_password(ADMINISTRATOR, join.password)
        write_file(file, digest, PRIVATE)

    def _with_admin[T](self, call: Callable[[Admin], Awaitable[T]]) -> T:
        cluster, credential = self._join.cluster, self._layout.credential(INSTALLER)

        async def run() -> T:
            async with installer_admin(cluster, self._layout.authorities, credential) as admin:
                return await call(admin)

        return run_client(run())
