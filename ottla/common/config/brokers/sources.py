"""Reads settings from a TOML file, the environment and flags, in rising order of precedence.

In the file, a key may be dotted (``log.retention.ms = 1``) or under a table (``[log.retention]``
and ``ms = 1``); TOML treats the two as the same. Its environment variable is ``OTTLA_`` plus the
key in capitals, with underscores for dots: ``OTTLA_LOG_RETENTION_MS``.

Kubernetes puts the addresses of its Services into every container's environment. Those of a Service
named ``ottla`` or ``ottla-*`` have our prefix, and are ignored.

Each value keeps its origin, so that an error message can name it.
"""

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from ottla.common.config.brokers.broker_config import (
    BadConfigurationError,
    BrokerConfig,
    broker_config,
)
from ottla.common.config.brokers.settings import SETTINGS, SPELLINGS, UNIT_ROWS
from ottla.common.config.text import NotTextError, decode_text
from ottla.common.config.user_directories import default_data_directory

ENVIRONMENT_PREFIX: Final = "OTTLA_"

CLIENT_VARIABLES: Final = frozenset(
    {
        *("OTTLA_BOOTSTRAP", "OTTLA_KAFKA_BOOTSTRAP", "OTTLA_CERTS", "OTTLA_SSL", "OTTLA_PROFILE"),
        *("OTTLA_USER", "OTTLA_PASSWORD", "OTTLA_NEW_PASSWORD", "OTTLA_TOKEN"),
        "OTTLA_TOKEN_LOCATION",
        *("OTTLA_CONNECT_WORKER", "OTTLA_CONNECT_PASSWORD"),
        "OTTLA_TOPIC_PREFIX",
        "OTTLA_SCHEMA_REGISTRY",
        *(
            f"OTTLA_{registry}_REGISTRY_{each}"
            for registry in ("SCHEMA", "SOURCE")
            for each in (
                *("USER", "PASSWORD", "TOKEN"),
                *("SSL_CA_LOCATION", "SSL_CERTIFICATE_LOCATION", "SSL_KEY_LOCATION"),
            )
        ),
    }
)
"""Variables of the client commands, which a broker's environment may hold as well."""

_OF_KUBERNETES: Final = re.compile(
    r"""OTTLA_(\w+_)?(
        SERVICE_(HOST|PORT(_\w+)?)=
      | PORT=[a-z]+://
      | PORT_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?=
    )""",
    re.VERBOSE,
)
"""A person who sets ``OTTLA_PORT`` to a number should get an error: there is no such key."""

CONFIG_FILE_BYTES_MAX: Final = 1 << 20
"""All settings with their documentation are a twentieth of this."""


class Found(NamedTuple):
    """One value as it was written, and where."""

    key: str
    text: str
    origin: str


def load_broker_config(
    *,
    file: Path | None,
    environment: Mapping[str, str],
    flags: Sequence[Found],
    defaults: Sequence[Found] = (),
    data_directory: Path | None = None,
) -> BrokerConfig:
    """Read the sources, merge them and check the result.

    A flag that is given twice counts the last time; ``defaults`` count where no source has a value.
    With ``data_directory``, ``log.dir`` is ``broker-<node.id>`` in it, in spite of the sources.

    Raises :exc:`~ottla.common.config.brokers.broker_config.BadConfigurationError` with every
    problem, in any source.
    """
    merged = _merge(
        [
            defaults,
            [] if file is None else settings_in_file(file),
            list(_from_environment(environment)),
            flags,
        ]
    )
    if data_directory is not None:
        merged.pop("log.dir", None)
    return broker_config(
        {found.key: found.text for found in merged.values()},
        origins={found.key: found.origin for found in merged.values()},
        default_log_dir=data_directory or default_data_directory(environment),
    )


def environment_variable(key: str) -> str:
    """Return the name of the variable that sets ``key``."""
    return ENVIRONMENT_PREFIX + key.upper().replace(".", "_")


def _merge(layers: Sequence[Sequence[Found]]) -> dict[str, Found]:
    """Let later layers outrank earlier ones, in whatever unit either is written.

    Within one layer the finest unit of a setting counts, as in Kafka.
    """
    merged: dict[str, Found] = {}
    for layer in layers:
        values = {found.key: found for found in layer}
        for spellings in SPELLINGS.values():
            present = [key for key in spellings if key in values]
            for coarser in present[1:]:
                del values[coarser]
            for outranked in spellings if present else ():
                merged.pop(outranked, None)
        merged |= values
    return merged


def _from_environment(environment: Mapping[str, str]) -> Iterator[Found]:
    keys = {environment_variable(key): key for key in (*SETTINGS, *UNIT_ROWS)}
    for variable, text in environment.items():
        if variable not in keys and (
            not variable.startswith(ENVIRONMENT_PREFIX)
            or variable in CLIENT_VARIABLES
            or _OF_KUBERNETES.match(f"{variable}={text}")
        ):
            continue
        guess = variable.removeprefix(ENVIRONMENT_PREFIX).lower().replace("_", ".")
        yield Found(keys.get(variable, guess), text, f"environment variable {variable}")


def settings_in_file(file: Path) -> list[Found]:
    """Return the settings in a TOML file, unchecked; raises :exc:`BadConfigurationError`."""
    try:
        with file.open("rb") as stream:
            content = stream.read(CONFIG_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise BadConfigurationError(
            [f"cannot read the configuration file {file}: {error.strerror}"]
        ) from error
    if len(content) > CONFIG_FILE_BYTES_MAX:
        problem = f"{file} has more than {CONFIG_FILE_BYTES_MAX} bytes"
        raise BadConfigurationError([f"{problem}, which is too large for a configuration file"])
    try:
        text = decode_text(content)
        document = tomllib.loads(text)
    except NotTextError as error:
        raise BadConfigurationError([f"{file} {error}"]) from error
    except tomllib.TOMLDecodeError as error:
        raise BadConfigurationError([f"{file} is not valid TOML: {error}"]) from error
    lines = _lines_by_key(text)
    problems: list[str] = []
    found: list[Found] = []
    for key, value in _flatten("", document):
        origin = f"{file}:{lines[key]}" if key in lines else str(file)
        if (written := _as_text(value)) is None:
            problems.append(
                f"{key} cannot be {value!r}: it takes a string, a number, true or false, "
                f"or a list of strings ({origin})"
            )
        else:
            found.append(Found(key, written, origin))
    if problems:
        raise BadConfigurationError(problems)
    return found


def _flatten(prefix: str, table: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    for name, value in table.items():
        if isinstance(value, dict):
            yield from _flatten(f"{prefix}{name}.", value)
        else:
            yield prefix + name, value


def _as_text(value: object) -> str | None:
    match value:
        case bool():
            return "true" if value else "false"
        case int():
            return str(value)
        case str():
            return value
        case list() if all(isinstance(item, str) for item in value):
            return ",".join(value)
        case _:
            return None


_TABLE = re.compile(r"\s*\[\s*([^\[\]]+?)\s*\]\s*(#.*)?\Z")
_ASSIGNMENT = re.compile(r"\s*([\w\"'.\s-]+?)\s*=")


def _lines_by_key(text: str) -> dict[str, int]:
    """Say on which line each key stands; good enough for a message, not a parser."""
    lines: dict[str, int] = {}
    prefix = ""
    for number, line in enumerate(text.splitlines(), start=1):
        if table := _TABLE.match(line):
            prefix = _plain(table[1]) + "."
        elif assignment := _ASSIGNMENT.match(line):
            lines.setdefault(prefix + _plain(assignment[1]), number)
    return lines


def _plain(key: str) -> str:
    return ".".join(part.strip().strip("\"'") for part in key.split("."))
