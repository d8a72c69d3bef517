"""``ottla up --secure``: sets up certificates, access control and an administrator."""

import json
import os
import secrets
import socket
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from ottla.cli.certificates.commands import DAYS_DEFAULT
from ottla.cli.certificates.create import CLIENT_DEFAULT, make_certificates
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.server.local_cluster_plan import certificate_settings, chosen_address
from ottla.cli.server.options import Sources, load
from ottla.client.profile import load_profile
from ottla.common.config.brokers.sources import ENVIRONMENT_PREFIX, Found
from ottla.common.config.user_directories import default_data_directory
from ottla.common.runtime.process_clock import run_program
from ottla.common.security.chains import hosts_in, missing_hosts
from ottla.common.security.identity import BROKER_NAME_PREFIX
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE

_FLAG: Final = "--secure"

ADMINISTRATOR: Final = "admin"
LOGIN_TIME_MAX_S: Final = 180
"""To give the administrator its password: longer than the client waits for a response."""

SETTINGS: Final = (
    Found("authorizer.enable", "true", _FLAG),
    Found("super.users", f"User:{ADMINISTRATOR};User:CN={CLIENT_DEFAULT}", _FLAG),
)
"""The certificate that ``--certs`` of every command shows is the administrator's, too."""

DEFAULTS: Final = (
    Found("listeners", "SASL_SSL://127.0.0.1:9092", _FLAG),
    Found("ssl.client.auth", "unless-login", _FLAG),
)


def certificates(given: Path | None, sources: Sources, *, brokers: int, host: str | None) -> Path:
    """Return the directory with the certificates, after making those that are missing.

    They name ``host`` and the hosts in the settings. If no directory was ``given``, they are beside
    the data, and one that lacks a host is issued again.
    """
    directory = given or (sources.data or default_data_directory(os.environ)) / "certs"
    flags = [Found(*pair, _FLAG) for pair in certificate_settings(directory, 0).items()]
    listeners = load(sources, flags=flags, defaults=DEFAULTS).listeners
    addresses = [one.advertised or one.listen for one in listeners.grpc_listeners]
    addresses += [one.advertised or one.listen for one in listeners.kafka]
    addresses.append(chosen_address(listeners.http, host=host, port=None))
    hosts = [socket.gethostname() if one.is_wildcard else one.host for one in addresses]
    files = [directory / f"{BROKER_NAME_PREFIX}{node_id}.pem" for node_id in range(brokers)]
    replaced = [
        file.stem for file in files if not given and file.exists() and missing_hosts(file, hosts)
    ]
    hosts += [
        name for stem in replaced for name in hosts_in(directory / f"{stem}.pem") if name != stem
    ]
    make_certificates(
        directory,
        brokers=brokers,
        hosts=hosts,
        clients=(CLIENT_DEFAULT,),
        days=DAYS_DEFAULT,
        replaced=replaced,
    )
    return directory


@dataclass(frozen=True, slots=True)
class Administrator:
    """The cluster's first user, with a profile beside the certificates.

    Only the first start creates it. Later, its password and its existence belong to the cluster.
    """

    certificates: Path
    is_cluster_new: bool

    @classmethod
    def of(cls, certificates: Path, log_dir: Path) -> Administrator:
        """Return the administrator of a cluster that has not started yet."""
        return cls(certificates, is_cluster_new=not (log_dir / META_PROPERTIES_FILE).exists())

    @property
    def profile(self) -> Path:
        """How to reach the cluster as the administrator."""
        return self.certificates / f"{ADMINISTRATOR}.toml"

    def log_in(self, *, bootstrap: str, kafka_bootstrap: str) -> None:
        """Create the administrator of a running cluster if it is the first user; write its profile.

        Waits for the cluster. Raises :exc:`CommandError` if it does not respond.
        """
        password = self._stored_password()
        if self.is_cluster_new or not (self.profile.exists() or self._has_users(bootstrap)):
            password = password or secrets.token_urlsafe(24)
            self._by_certificate(bootstrap, "user", "add", ADMINISTRATOR, password=password)
            self._write_profile(bootstrap, kafka_bootstrap, password)
            return
        self._write_profile(bootstrap, kafka_bootstrap, password)
        if not password:
            return
        if (done := _ottla("--profile", str(self.profile), "user", "list")).returncode:
            say(
                f"warning: the profile {self.profile} does not work ({done.stderr.strip()}); if "
                f"the password of {ADMINISTRATOR} has changed, write the new one there. If that "
                "user was removed, delete the profile's username and password, so that it logs in "
                "with its certificate"
            )

    def _stored_password(self) -> str:
        if not self.profile.exists():
            return ""
        return str(load_profile(str(self.profile), environment={}).values.get("password") or "")

    def _has_users(self, bootstrap: str) -> bool:
        return bool(json.loads(self._by_certificate(bootstrap, "user", "list", "--json")))

    def _by_certificate(self, bootstrap: str, *command: str, password: str = "") -> str:
        known = ("--bootstrap", bootstrap, "--certs", str(self.certificates))
        done = _ottla(*command, *known, password=password)
        if done.returncode != 0:
            raise CommandError(f"cannot set up the administrator: {done.stderr.strip()}")
        return done.stdout

    def _write_profile(self, bootstrap: str, kafka_bootstrap: str, password: str) -> None:
        login = (
            f'username = "{ADMINISTRATOR}"\npassword = {json.dumps(password, ensure_ascii=False)}\n'
        )
        self._write(
            f"# Made by 'ottla up {_FLAG}': export OTTLA_PROFILE={self.profile}\n"
            f'bootstrap_servers = "{bootstrap}"\n'
            f'kafka_bootstrap_servers = "{kafka_bootstrap}"\n'
            'ssl_ca_location = "ca.pem"\n'
            'ssl_certificate_location = "client.pem"\n'
            'ssl_key_location = "client-key.pem"\n'
            f"{login if password else ''}"
        )

    def _write(self, text: str) -> None:
        new = self.profile.with_name(f".{self.profile.name}.new")
        new.unlink(missing_ok=True)
        descriptor = os.open(new, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with os.fdopen(descriptor, "w") as stream:
            stream.write(text)
        new.replace(self.profile)


def _ottla(*arguments: str, password: str = "") -> subprocess.CompletedProcess[str]:
    """Run a command without the user's connection settings; ``password`` is a user's new one."""
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(ENVIRONMENT_PREFIX)
    }
    try:
        return run_program(
            [sys.executable, "-P", "-m", "ottla", *arguments],
            {**environment, "OTTLA_NEW_PASSWORD": password},
            timeout_s=LOGIN_TIME_MAX_S,
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CommandError(
            f"cannot set up the administrator: {error}; repeat this command"
        ) from error
