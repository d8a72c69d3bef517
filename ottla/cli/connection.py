"""Connection options of client commands: ``--bootstrap``, TLS files, user and profile.

The options can come before a subcommand (``ottla --bootstrap b:7092 topic list``) or after it; the
latter take precedence. The file options are named like the broker settings, such as
``ssl.ca.location``, and ``--certs`` selects the three client files of ``ottla certs create``. Other
values come from the environment and the profile (:mod:`ottla.client.profile`). If there are none at
all, root on a server of ``ottla server`` reaches the cluster of that server.
"""

import functools
import os
import shlex
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, fields
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, Literal, cast

import click

from ottla.client.profile import (
    LOCAL_BOOTSTRAP,
    PROFILE_VARIABLE,
    Profile,
    client_files,
    load_profile,
)
from ottla.model.errors import InvalidConfigError

if TYPE_CHECKING:
    from ottla.client.settings import ConnectionOptions
    from ottla.common.config.brokers.broker_config import TlsConfig


BOOTSTRAP_DEFAULT: Final = LOCAL_BOOTSTRAP

INSTALLATION: Final = Path("/etc/ottla/server.json")
"""Exists on a server that was installed from a join file."""

CLIENT_ID: Final = "ottla-cli"

CONNECT_TIMEOUT_MS: Final = 3_000
"""A broker that is just starting is ready within one second; a person does not wait for ten."""

_PROTOCOLS: Final[Mapping[bool | None, Literal["SSL", "PLAINTEXT"] | None]] = {
    None: None,
    True: "SSL",
    False: "PLAINTEXT",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """The connection options; ``None``: not given."""

    bootstrap: str | None = None
    certs: Path | None = None
    ssl: bool | None = None
    ssl_ca_location: Path | None = None
    ssl_certificate_location: Path | None = None
    ssl_key_location: Path | None = None
    user: str | None = None
    profile: str | None = None

    def over(self, other: Connection) -> Connection:
        """Return these options, completed by those of ``other``."""
        chosen: dict[str, Any] = {}
        for field in fields(Connection):
            mine = getattr(self, field.name)
            chosen[field.name] = getattr(other, field.name) if mine is None else mine
        return Connection(**chosen)

    @property
    def servers(self) -> str:
        """The addresses to try."""
        return str(self._profile().values.get("bootstrap_servers", BOOTSTRAP_DEFAULT))

    def options(self) -> ConnectionOptions:
        """Return keyword arguments for any client of :mod:`ottla.client`, addresses apart."""
        values = self._profile().values
        if "username" in values and "password" not in values:
            values = {**values, "password": _password_of(values["username"])}
        options = Profile(values).options()
        options.pop("bootstrap_servers", None)
        options["client_id"] = CLIENT_ID
        options["connect_timeout_ms"] = CONNECT_TIMEOUT_MS
        return cast("ConnectionOptions", options)

    def _profile(self) -> Profile:
        """Return the options, completed by the environment and the profile."""
        given: dict[str, Any] = {} if self.certs is None else dict(client_files(self.certs))
        named = {
            "bootstrap_servers": self.bootstrap,
            "security_protocol": _PROTOCOLS[self.ssl],
            "ssl_ca_location": self.ssl_ca_location,
            "ssl_certificate_location": self.ssl_certificate_location,
            "ssl_key_location": self.ssl_key_location,
            "username": self.user,
        }
        given.update({name: value for name, value in named.items() if value is not None})
        profile = load_profile(self.profile, given=given)
        is_chosen = profile.values or self.profile or os.environ.get(PROFILE_VARIABLE)
        return profile if is_chosen else _profile_of_root() or profile


def is_on_server() -> bool:
    """Return whether this machine was installed from a join file."""
    return os.path.exists(INSTALLATION)  # noqa: PTH110 -- also without permission to look


def _profile_of_root() -> Profile | None:
    if not is_on_server() or os.geteuid() != 0:
        return None
    from ottla.cli.deployment.layout import Layout  # noqa: PLC0415 -- slow, and only for servers
    from ottla.cli.deployment.own_cluster import profile_of_root  # noqa: PLC0415

    layout = Layout()
    installation = layout.installed()
    return None if installation is None else profile_of_root(installation, layout)


@functools.cache
def _password_of(user: str) -> str:
    """Ask a person for a password, once for all clients of a command.

    There is no option for it: other users of the machine see the arguments of a command. Without
    a terminal the prompt would read standard input, and send a line of the data as the password.
    """
    if not has_terminal():
        raise InvalidConfigError(
            f"user {user!r} has no password, and there is no terminal to ask for it; set "
            "OTTLA_PASSWORD, or use a profile of that user"
        )
    return str(click.prompt(f"Password for {user}", hide_input=True, err=True))


def has_terminal() -> bool:
    """Return whether a person can be asked for a password."""
    try:
        with Path("/dev/tty").open("rb"):
            return True
    except OSError:
        return sys.stdin is not None and sys.stdin.isatty()


def options_to_reach(servers: Sequence[str], tls: TlsConfig, profile: Path | None = None) -> str:
    """Return the options with which a client command reaches these brokers, with a space before."""
    if profile is not None:
        return f" --profile {shlex.quote(str(profile))}"
    is_default = set(servers) <= set(BOOTSTRAP_DEFAULT.split(","))
    options = "" if is_default else f" --bootstrap {','.join(servers)}"
    if tls.client_certificate_required:
        return f"{options} --certs {_directory_for_clients(tls)}"
    authority = shlex.quote(str(tls.ca)) if tls.ca is not None else "FILE"
    return f"{options} --ssl-ca-location {authority}" if tls.enabled else options


def _directory_for_clients(tls: TlsConfig) -> str:
    """Return what ``--certs`` takes: where the authority is, if a client's files are there too."""
    directory = tls.ca.parent if tls.ca is not None else None
    if directory is None or not (directory / "client.pem").exists():
        return "DIR"
    return shlex.quote(str(directory))


_PATH = click.Path(dir_okay=False, path_type=Path)


def _file_option[R](what: str, text: str) -> Callable[[Callable[..., R]], Callable[..., R]]:
    return click.option(f"--ssl-{what}-location", metavar="FILE", type=_PATH, help=text)


def _options[R]() -> list[Callable[[Callable[..., R]], Callable[..., R]]]:
    return [
        click.option(
            "--bootstrap",
            metavar="HOST:PORT",
            help="gRPC addresses of brokers, separated by commas.  [default: $OTTLA_BOOTSTRAP, "
            "or local ports 7092 to 7094]",
        ),
        click.option(
            "--profile",
            metavar="NAME",
            help="Connection profile with addresses, certificates and credentials: a TOML file, "
            "or NAME for ~/.config/ottla/NAME.toml.  [default: $OTTLA_PROFILE]",
        ),
        click.option(
            "--certs",
            metavar="DIR",
            type=click.Path(file_okay=False, path_type=Path),
            help="Use mutual TLS with ca.pem, client.pem and client-key.pem from 'ottla certs "
            "create'.",
        ),
        click.option(
            "--ssl/--no-ssl",
            default=None,
            help="Connect over TLS; implied by the certificate options.",
        ),
        _file_option("ca", "PEM file with the certificate authorities to trust."),
        _file_option(
            "certificate", "PEM file with the client certificate, if brokers require one."
        ),
        _file_option("key", "PEM file with the client certificate's private key."),
        click.option(
            "--user",
            metavar="NAME",
            help="Log in as this user, with the password in $OTTLA_PASSWORD or the profile.",
        ),
    ]


def connection_options[R](function: Callable[..., R]) -> Callable[..., R]:
    """Give a command the options above, and its function a :class:`Connection`."""

    @functools.wraps(function)
    def with_connection(*arguments: Any, **keywords: Any) -> R:  # noqa: ANN401 -- click's
        given = {field.name: keywords.pop(field.name) for field in fields(Connection)}
        given_here = Connection(**given)
        outer = click.get_current_context().find_object(Connection)
        return function(
            *arguments,
            connection=given_here if outer is None else given_here.over(outer),
            **keywords,
        )

    decorated: Callable[..., R] = with_connection
    for option in reversed(_options()):
        decorated = option(decorated)
    return decorated
