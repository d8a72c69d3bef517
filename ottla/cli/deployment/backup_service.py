"""The last step of ``install``: makes the service ``ottla-backup`` match the join file.

The service runs ``ottla backup create --every`` as a user of its own, which can read neither the
brokers' keys nor their data. It reads its certificate for each backup, so a renewal needs no
restart. It connects through its own server, so a removed server creates and prunes no backups.

The file with the bucket's keys shows that the unit is the plan's. Without that file, the unit was
installed by hand, and a plan without backups leaves it alone.
"""

import os
import re
import shlex
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Final

from ottla.cli.deployment.backup_plan import (
    BACKUP_METRICS_PORT,
    BACKUP_USER,
    Backups,
    BackupSecrets,
)
from ottla.cli.deployment.files import FOR_GROUP, PRIVATE, PUBLIC, write_file
from ottla.cli.deployment.layout import (
    BACKUP_UNIT,
    GRPC_PORT,
    UNIT,
    Installation,
    Layout,
    broker_addresses,
)
from ottla.cli.deployment.machine import Machine
from ottla.cli.deployment.unit import SANDBOX
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.common.config.addresses import Address
from ottla.model.errors import OttlaError
from ottla.model.wording import duration
from ottla.tools.backup.store import open_backups

FIRST_BACKUP_PATIENCE_S: Final = 20.0
"""Enough to meet a mistake. The first backup of a large cluster takes much longer to complete."""

START_PATIENCE_S: Final = 120.0
POLL_S: Final = 0.3
METRICS_TIMEOUT_S: Final = 5.0
_METRICS_BYTES_MAX: Final = 65_536
_CLOUD_PREFIXES: Final = ("AWS_", "GOOGLE_", "AZURE_")

_UNIT: Final = """\
# Continuous backups, in turns with the other servers. Each installation replaces this file;
# change it with: systemctl edit ottla-backup

[Unit]
Description=Ottla backups
# It stops and restarts with the brokers, so an upgrade includes it.
PartOf={server}
After={server}
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart={command}
EnvironmentFile={keys}
User={user}
SyslogIdentifier=ottla
Restart=always
RestartSec=10

{sandbox}
[Install]
WantedBy={server}
"""


def unit_text(installation: Installation, layout: Layout) -> str:
    """Return the unit, which runs the Python of this process."""
    backups = _backups_of(installation)
    credential, name = layout.credential(BACKUP_USER), installation.server_name
    brokers = (Address(name, GRPC_PORT + index) for index in range(installation.brokers))
    command = (
        *(sys.executable, "-P", "-m", "ottla", "backup", "create", backups.location),
        *("--every", f"{backups.interval_ms}ms", "--keep-since", f"{backups.keep_ms}ms"),
        *("--shared", "--report", "--metrics-listen", _metrics_address(installation, layout)),
        *("--bootstrap", ",".join(map(str, brokers)), "--ssl-ca-location", layout.authorities),
        *("--ssl-certificate-location", credential, "--ssl-key-location", credential),
    )
    return _UNIT.format(
        server=UNIT,
        command=shlex.join(map(str, command)).replace("%", "%%"),
        keys=layout.backup_keys,
        user=BACKUP_USER,
        sandbox=SANDBOX,
    )


def keys_text(variables: Mapping[str, str]) -> str:
    """Return an ``EnvironmentFile`` of systemd."""
    quoted = {name: re.sub(r'([\\"$`])', r"\\\1", value) for name, value in variables.items()}
    return "".join(f'{name}="{value}"\n' for name, value in sorted(quoted.items()))


def configure(
    installation: Installation, secrets: BackupSecrets, machine: Machine, *, keeps_credential: bool
) -> None:
    """Write the service's files, and stop it if they change; raises :exc:`CommandError`."""
    backups, layout = _backups_of(installation), machine.layout
    account = machine.backup_account()
    if not keeps_credential:
        file = layout.credential(BACKUP_USER)
        write_file(file, secrets.credential.encode(), FOR_GROUP, group=account.group)
    keys = _read(layout.backup_keys) if secrets.variables is None else keys_text(secrets.variables)
    if keys is None:
        raise CommandError(
            f"the brokers of {installation.server_name} are installed, but the recovered plan has "
            "no keys for its backups; set the bucket's keys on your workstation, repeat the plan "
            f"with --backups {shlex.quote(backups.location)}, and install it again"
        )
    unit = unit_text(installation, layout)
    if (_read(layout.backup_keys), _read(layout.backup_unit)) != (keys, unit):
        if secrets.variables is not None:
            _check_bucket(installation.server_name, backups, secrets.variables)
        if layout.backup_unit.exists() and not is_installed(layout):
            say(f"the plan's backups replace the {BACKUP_UNIT} that was installed by hand")
        stop(machine)
        write_file(layout.backup_keys, keys.encode(), PRIVATE)
        write_file(layout.backup_unit, unit.encode(), PUBLIC)


def start(installation: Installation, machine: Machine, *, waits: bool) -> None:
    """Start the service. With ``waits``, raise :exc:`CommandError` unless it works."""
    backups, was_running = _backups_of(installation), machine.backups_are_running()
    since_s = 0 if was_running else machine.now_ms() / 1000
    machine.start_backups()
    if not waits:
        return
    if not _works(machine, _metrics_address(installation, machine.layout), since_s):
        raise CommandError(
            f"the brokers of {installation.server_name} are installed, but backups fail:\n"
            f"{machine.last_lines_of_backups()}\nFix that, and repeat this command. If you have "
            "just upgraded the servers, restart them first"
        )
    say(f"backups go to {backups.location} every {duration(backups.interval_ms)}")


def is_installed(layout: Layout) -> bool:
    """Return whether a plan has installed the service."""
    return layout.backup_keys.exists()


def stop(machine: Machine) -> None:
    """Stop the service, if it exists."""
    if machine.layout.backup_unit.exists():
        machine.stop_backups()


def remove(layout: Layout) -> None:
    """Remove the files of the stopped service."""
    for file in (layout.backup_unit, layout.credential(BACKUP_USER), layout.backup_keys):
        file.unlink(missing_ok=True)
    say("this server no longer creates backups; those in the bucket are kept")


def _backups_of(installation: Installation) -> Backups:
    assert installation.cluster.backups is not None
    return installation.cluster.backups


def _check_bucket(server_name: str, backups: Backups, variables: Mapping[str, str]) -> None:
    """Try the new keys first, so that a typo does not end backups that work."""
    try:
        with _cloud_variables(variables):
            open_backups(backups.location, read_only=True)
    except OttlaError as error:
        raise CommandError(
            f"the brokers of {server_name} are installed, but its backups are unchanged: {error}. "
            "To correct the URL or the keys, repeat the plan with --backups on your workstation; "
            "then install it again"
        ) from error


@contextmanager
def _cloud_variables(variables: Mapping[str, str]) -> Iterator[None]:
    """Use these variables in place of root's own, because the bucket's library reads only those."""
    names = [name for name in os.environ if name.startswith(_CLOUD_PREFIXES)]
    own = {name: os.environ.pop(name) for name in names}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name in variables:
            del os.environ[name]
        os.environ.update(own)


def _works(machine: Machine, address: Address, since_s: float) -> bool:
    """Wait for a backup after ``since_s``. One that takes long without a failure counts, too."""
    began_s = time.monotonic()
    while machine.backups_are_running():
        metrics = _metrics(address)
        success_s = metrics.get("last_success_timestamp_seconds", 0)
        if metrics.get("duration_seconds") or success_s > since_s:
            return True
        if time.monotonic() - began_s > (FIRST_BACKUP_PATIENCE_S if metrics else START_PATIENCE_S):
            return metrics.get("failures_total") == 0
        time.sleep(POLL_S)
    return False


def _metrics(address: Address) -> dict[str, float]:
    """Return the service's metrics without their prefix; none if it does not respond."""
    host = {"0.0.0.0": "127.0.0.1", "::": "::1"}.get(address.host, address.host)  # noqa: S104
    connection = HTTPConnection(host, address.port, timeout=METRICS_TIMEOUT_S)
    with closing(connection), suppress(OSError, HTTPException, ValueError):
        connection.request("GET", "/metrics")
        page = connection.getresponse().read(_METRICS_BYTES_MAX).decode()
        found = re.findall(r"(?m)^ottla_backup_(\w+) (\S+)$", page)
        return {name: float(value) for name, value in found}
    return {}


def _metrics_address(installation: Installation, layout: Layout) -> Address:
    return broker_addresses(installation, layout, BACKUP_METRICS_PORT)[0]


def _read(file: Path) -> str | None:
    return file.read_text(errors="replace") if file.exists() else None
