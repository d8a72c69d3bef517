"""Profiles: files with a cluster's addresses and a client's credentials.

A profile is a TOML file with the names of :class:`~ottla.client.settings.ConnectionSettings`::

    bootstrap_servers = "a.example:7092,b.example:7092"
    kafka_bootstrap_servers = "a.example:9092,b.example:9092"
    ssl_ca_location = "ca.pem"
    username = "billing"
    password = "..."

Relative paths are resolved against the profile's directory, so a profile can be copied together
with its certificates. ``prod`` means ``~/.config/ottla/prod.toml``; a name that has a slash or ends
with ``.toml`` is a path. As with ``ssh`` and ``psql``, a file with a password or token is rejected
if other users can read it.

Environment variables override the file, and arguments override both. If another user is specified,
the profile's password is not used: see :func:`completed`.
"""

import os
import re
import stat
import time
import tomllib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from ottla.common.config.text import NotTextError, decode_text
from ottla.common.config.user_directories import user_directory
from ottla.common.runtime.host import IS_UNIX
from ottla.model.errors import InvalidConfigError

LOCAL_BOOTSTRAP: Final = "127.0.0.1:7092,127.0.0.1:7093,127.0.0.1:7094"
"""The gRPC ports of the brokers that ``ottla up`` starts: one that runs is enough."""

PROFILE_VARIABLE: Final = "OTTLA_PROFILE"
PROFILE_BYTES_MAX: Final = 1 << 20

_FILES: Final = (
    "ssl_ca_location",
    "ssl_certificate_location",
    "ssl_key_location",
    "token_location",
)
_SECRETS: Final = ("password", "token")
_OF_KAFKA: Final = ("kafka_bootstrap_servers", "sasl_mechanism")
_KEYS: Final = (
    "bootstrap_servers",
    "kafka_bootstrap_servers",
    "cluster_id",
    "security_protocol",
    *_FILES,
    "username",
    *_SECRETS,
    "sasl_mechanism",
)

_VARIABLES: Final = {
    "OTTLA_BOOTSTRAP": "bootstrap_servers",
    "OTTLA_KAFKA_BOOTSTRAP": "kafka_bootstrap_servers",
    "OTTLA_SSL_CA_LOCATION": "ssl_ca_location",
    "OTTLA_SSL_CERTIFICATE_LOCATION": "ssl_certificate_location",
    "OTTLA_SSL_KEY_LOCATION": "ssl_key_location",
    "OTTLA_USER": "username",
    "OTTLA_PASSWORD": "password",
    "OTTLA_TOKEN": "token",
    "OTTLA_TOKEN_LOCATION": "token_location",
}
_CERTIFICATES: Final = "OTTLA_CERTS"
_TLS: Final = "OTTLA_SSL"
_PROTOCOLS: Final = {
    **dict.fromkeys(("1", "true", "t", "yes", "y", "on"), "SSL"),
    **dict.fromkeys(("0", "false", "f", "no", "n", "off"), "PLAINTEXT"),
}

SASL_MECHANISM_DEFAULT: Final = "SCRAM-SHA-256"
TOKEN_LIFETIME_S: Final = 300
"""What librdkafka is told of a token that does not say when it ends; it asks for another then."""


@dataclass(frozen=True, slots=True)
class Profile:
    """How to reach a cluster, and as whom."""

    values: Mapping[str, Any] = field(default_factory=dict, repr=False)

    def options(self) -> dict[str, Any]:
        """Return keyword arguments for every client of :mod:`ottla.client`."""
        ours = {name: self.values[name] for name in self.values if name not in _OF_KAFKA}
        if "username" not in ours:
            ours.pop("password", None)  # $OTTLA_PASSWORD, for commands that name a user
        return {**ours, "profile": ""}

    def librdkafka(self) -> dict[str, Any]:
        """Return the same as configuration of librdkafka: for confluent-kafka, and what is on it.

        Raises :exc:`InvalidConfigError` if the profile does not say where Kafka's listeners are.
        """
        values = self.values
        if "kafka_bootstrap_servers" not in values:
            raise InvalidConfigError(
                "the profile has no kafka_bootstrap_servers, and Kafka clients cannot use the gRPC "
                "ports; add the Kafka addresses, such as '127.0.0.1:9092'"
            )
        has_token = "token" in values or "token_location" in values
        has_sasl = has_token or "username" in values
        is_encrypted = values.get("security_protocol") == "SSL" or (
            "security_protocol" not in values and any(name in values for name in _FILES[:3])
        )
        security = f"{'SASL_' * has_sasl}{'SSL' if is_encrypted else 'PLAINTEXT'}"
        found: dict[str, Any] = {
            "bootstrap.servers": values["kafka_bootstrap_servers"],
            "security.protocol": security,
        }
        if is_encrypted:
            names = ("ssl.ca.location", "ssl.certificate.location", "ssl.key.location")
            for theirs, ours in zip(names, _FILES, strict=False):
                if ours in values:
                    found[theirs] = str(values[ours])
        if has_token:
            supply = token_supply(values.get("token"), values.get("token_location"))
            assert supply is not None
            found["sasl.mechanism"] = "OAUTHBEARER"
            found["oauth_cb"] = _oauth_callback(supply)
        elif has_sasl:
            found["sasl.mechanism"] = values.get("sasl_mechanism", SASL_MECHANISM_DEFAULT)
            found["sasl.username"] = values["username"]
            found["sasl.password"] = values.get("password", "")
        return found


def load_profile(
    name: str | None = None,
    *,
    environment: Mapping[str, str] = os.environ,
    given: Mapping[str, Any] | None = None,
) -> Profile:
    """Return the profile of a name or file, overridden by the environment and then by ``given``.

    ``None`` is that of ``$OTTLA_PROFILE``; without one, the environment is all there is.

    Raises :exc:`InvalidConfigError` if it cannot be read, others may read its secrets, or something
    in it is no setting.
    """
    chosen = name or environment.get(PROFILE_VARIABLE)
    of_file = _read(profile_file(chosen, environment)) if chosen else {}
    # From the top down, so that $OTTLA_PASSWORD goes with a given user and not with the file's.
    above = completed(given or {}, dict(_from_environment(environment)))
    return Profile(completed(above, of_file))


def profile_file(name: str, environment: Mapping[str, str] = os.environ) -> Path:
    """Return the file of a profile."""
    if "/" in name or name.endswith(".toml"):
        return Path(name).expanduser()
    return user_directory("CONFIG", environment) / f"{name}.toml"


def completed(given: Mapping[str, Any], below: Mapping[str, Any]) -> dict[str, Any]:
    """Return what was ``given``, and of the values ``below`` what is missing.

    What proves who somebody is stays together: a password below is not for another user, a token is
    not for who has a name, and a key is not for another certificate. Files for TLS turn it on.
    """
    left_out: set[str] = set()
    if "token" in given or "token_location" in given:
        left_out |= {"username", "password", "token", "token_location"}
    elif "username" in given:
        left_out |= {"token", "token_location"}
        if below.get("username", given["username"]) != given["username"]:
            left_out.add("password")
    if "ssl_certificate_location" in given:
        left_out.add("ssl_key_location")
    if any(name in given for name in _FILES[:3]):
        left_out.add("security_protocol")
    return {**{name: below[name] for name in below if name not in left_out}, **given}


def token_supply(
    token: str | Callable[[], str] | None, location: str | Path | None
) -> Callable[[], str] | None:
    """Return what gives a token whenever it is called; ``None`` if there is none."""
    if location is not None:
        return lambda: _token_in(Path(location))
    if isinstance(token, str):
        return lambda: token
    return token


def token_end_s(token: str) -> float | None:
    """Return when a token ends, since 1970, as far as it says so; nothing else of it is looked at.

    Whether it is good is decided by the broker.
    """
    import base64  # noqa: PLC0415 -- for clients with tokens
    import json  # noqa: PLC0415

    try:
        content = token.split(".")[1]
        claims = json.loads(base64.urlsafe_b64decode(content + "=" * (-len(content) % 4)))
        return float(claims["exp"])
    except IndexError, KeyError, TypeError, ValueError:
        return None


def _oauth_callback(supply: Callable[[], str]) -> Callable[[str], tuple[str, float]]:
    def next_token(_: str) -> tuple[str, float]:
        token = supply()
        return token, token_end_s(token) or time.time() + TOKEN_LIFETIME_S

    return next_token


def _token_in(file: Path) -> str:
    try:
        return file.read_text(encoding="ascii").strip()
    except (OSError, UnicodeDecodeError) as error:
        reason = (
            error.strerror if isinstance(error, OSError) else "it contains non-ASCII characters"
        )
        raise InvalidConfigError(f"cannot read the token in {file}: {reason}") from None


def _from_environment(environment: Mapping[str, str]) -> Iterator[tuple[str, object]]:
    if directory := environment.get(_CERTIFICATES):
        yield from client_files(Path(directory)).items()
    if chosen := environment.get(_TLS):
        if chosen.lower() not in _PROTOCOLS:
            raise InvalidConfigError(f"{_TLS} is {chosen!r}; it takes true or false")
        yield "security_protocol", _PROTOCOLS[chosen.lower()]
    for variable, name in _VARIABLES.items():
        if value := environment.get(variable):
            yield name, value


def client_files(directory: Path) -> dict[str, Path]:
    """Return the files that ``ottla certs create`` makes for a client."""
    return {
        "ssl_ca_location": directory / "ca.pem",
        "ssl_certificate_location": directory / "client.pem",
        "ssl_key_location": directory / "client-key.pem",
    }


def _read(file: Path) -> dict[str, Any]:
    try:
        with file.open("rb") as stream:
            status = os.fstat(stream.fileno())
            content = stream.read(PROFILE_BYTES_MAX)
        text = decode_text(content)
        values = tomllib.loads(text)
    except OSError as error:
        raise InvalidConfigError(f"cannot read the profile {file}: {error.strerror}") from error
    except NotTextError as error:
        raise InvalidConfigError(f"the profile {file} {error}") from None
    except ValueError as error:
        # The parser's message may repeat a secret.
        raise InvalidConfigError(
            f"line {_line_of(error, text)} of the profile {file} is not valid TOML; write lines "
            'such as username = "billing"'
        ) from None
    for name, value in values.items():
        if name not in _KEYS:
            raise InvalidConfigError(
                f"{name!r} in the profile {file} is not a setting; the settings are "
                f"{', '.join(_KEYS)}"
            )
        if not isinstance(value, str):
            raise InvalidConfigError(f"{name} in the profile {file} must be a quoted string")
    if any(name in values for name in _SECRETS):
        _check_private(file, status)
    for name in _FILES:
        if name in values:
            values[name] = file.parent / Path(values[name]).expanduser()
    return values


def _line_of(error: ValueError, text: str) -> int:
    """Return the line at which parsing failed."""
    found = re.search(r"\(at line (\d+), column \d+\)$", str(error))
    return int(found[1]) if found else len(text.splitlines())


def _check_private(file: Path, status: os.stat_result) -> None:
    """Refuse a file that others can read; root may let a group read it, as in containers."""
    if not IS_UNIX:
        return  # Windows reports every file as readable by all
    others = stat.S_IRWXO | stat.S_IWGRP | stat.S_IXGRP
    if status.st_uid != 0 or os.geteuid() == 0:
        others |= stat.S_IRWXG
    if status.st_mode & others:
        raise InvalidConfigError(
            f"the profile {file} contains a secret, and other users can read it; restrict it with: "
            f"chmod 600 {file}"
        )
