"""Keeps secrets out of a connector's settings, and out of everything that is shown.

Kafka Connect stores settings in a topic and shows them to all who ask. So a secret goes into a file
that only the user can read, ``secrets/CONNECTOR/SETTING`` in Ottla's data directory, and the
setting refers to that file. The worker reads it there (Kafka's ``DirectoryConfigProvider``).

A setting is secret if its connector declares it a password, if its name says so, or if its value
contains credentials, as an address can.
"""

import re
import shutil
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Final

from ottla.common.config.user_directories import default_data_directory
from ottla.tools.connect.errors import ConnectError

HIDDEN: Final = "[hidden]"

_SECRET_NAME: Final = re.compile(
    r"(password|passwd|[._-]pwd|[._-]pass|secret|passphrase|token|credentials?(.json)?|keyfile"
    r"|jaas.config|user.info|authorization|connection.?string|http.headers|webhook.url"
    r"|(private|api|access|secret|account|shared|license|keystore|encryption|signing|client|sas)"
    r".?key(.?(id|base64|pem|data))?)$",
    re.IGNORECASE,
)
_REFERENCE: Final = re.compile(r"\$\{\w+:[^}]+\}")
_CREDENTIALS: Final = (
    re.compile(r"://[^\s/:@]*:([^\s]+)@"),  # scheme://user:password@host
    re.compile(r"jdbc:oracle:\w+:[^\s/@]+/([^\s]+)@"),
    re.compile(
        r"(?:password|passwd|pwd|secret|token|\bsig|(?:api|access|account|private)[._-]?key)"
        r"""(?:=|"\s*:\s*(?=")|\s*=\s*(?=["']))("(?:[^"\\]|\\.)*"|'[^']*'|\{[^}]*\}|[^\s&;]+)""",
        re.IGNORECASE,
    ),
    re.compile(r"\b(?:Bearer|Authorization:\s*Basic) ([\w.~+/=-]{6,})"),
    re.compile(r"(-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|\Z))", re.DOTALL),
)
_REDACTED_CHARACTERS_MIN: Final = 4
"""A shorter secret occurs in ordinary words, and the gaps would reveal it."""


def secrets_directory(environment: Mapping[str, str]) -> Path:
    """Return the directory with the secrets of this user's connectors."""
    return default_data_directory(environment).absolute() / "connect" / "secrets"


def is_secret(key: str, value: str, declared: Collection[str] = ()) -> bool:
    """Whether a setting holds a secret itself; ``declared`` are the connector's password keys."""
    if not value or _REFERENCE.fullmatch(value):
        return False
    if _credentials_in(value):
        return True
    # What remains around a reference, as in a JAAS configuration, is not secret.
    return (key in declared or bool(_SECRET_NAME.search(key))) and not _REFERENCE.search(value)


def hide(config: Mapping[str, str], declared: Collection[str] = ()) -> dict[str, str]:
    """Return settings that can be shown."""
    return {
        key: HIDDEN if is_secret(key, value, declared) else value for key, value in config.items()
    }


def values_in(config: Mapping[str, str], declared: Collection[str] = ()) -> list[str]:
    """Return the secrets that settings hold themselves."""
    return [value for key, value in config.items() if is_secret(key, value, declared)]


def stored_values(folder: Path) -> list[str]:
    """Return the secrets in the files that this user can read."""
    values = []
    with suppress(OSError):
        for file in folder.glob("*/*"):
            with suppress(OSError, ValueError):
                values.append(file.read_text())
    return values


def redact(text: str, known: Iterable[str] = ()) -> str:
    """Return a message without the ``known`` secrets and without anything that looks like one."""
    found = set(_credentials_in(text))
    for value in known:
        found.update((value, *value.splitlines(), *_credentials_in(value)))
    for secret in sorted(found, key=len, reverse=True):
        if len(secret) >= _REDACTED_CHARACTERS_MIN:
            text = text.replace(secret, HIDDEN)
    return _CREDENTIALS[0].sub(
        lambda match: match[0][: match.start(1) - match.start()] + f"{HIDDEN}@", text
    )


def _credentials_in(text: str) -> list[str]:
    found = (match[1].strip("\"'") for each in _CREDENTIALS for match in each.finditer(text))
    return [each for each in found if each and each != HIDDEN and not _REFERENCE.match(each)]


def make_folder(folder: Path) -> None:
    """Make a folder that only its owner can look into.

    Raises :exc:`ConnectError`.
    """
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise ConnectError(
            f"cannot store passwords in {folder}: {error.strerror}; set XDG_DATA_HOME to another "
            "directory"
        ) from error


def put_away(
    name: str, config: Mapping[str, str], folder: Path, declared: Collection[str] = ()
) -> dict[str, str]:
    """Write the secrets of a connector into files; return its settings with references instead.

    No file is overwritten: the connector may be running with it. :func:`keep_only` cleans up.
    """
    put = dict(config)
    place = _place(name, folder)
    for key, value in config.items():
        # The worker does not resolve a reference that it finds in a file.
        if is_secret(key, value, declared) and not _REFERENCE.search(value):
            make_folder(folder)
            make_folder(place)
            put[key] = _reference(_write_new(place / _file_name(key), value))
    return put


def taken_out(name: str, config: Mapping[str, str], folder: Path) -> dict[str, str]:
    """Reverse :func:`put_away`. A setting is omitted if this user cannot read its secret."""
    stored = {}
    with suppress(OSError):
        stored = {_reference(file): file.read_text() for file in _place(name, folder).iterdir()}
    values = {key: stored.get(value, value) for key, value in config.items()}
    return {k: v for k, v in values.items() if config[k] in stored or not _REFERENCE.search(v)}


def take_back(name: str, config: Mapping[str, str], put: Mapping[str, str], folder: Path) -> None:
    """Remove the files that :func:`put_away` wrote when it turned ``config`` into ``put``."""
    written = set(put.values()) - set(config.values())
    _remove_files(_place(name, folder), lambda reference: reference in written)


def keep_only(name: str, config: Mapping[str, str], folder: Path) -> None:
    """Remove the files of a connector that these settings do not refer to."""
    text = "\n".join(config.values())
    _remove_files(_place(name, folder), lambda reference: reference not in text)


def _remove_files(place: Path, is_unused: Callable[[str], bool]) -> None:
    with suppress(OSError):
        for file in list(place.iterdir()):
            if is_unused(_reference(file)):
                file.unlink()
        place.rmdir()  # only if it is empty


def remove(name: str, folder: Path) -> None:
    """Remove the secrets of a connector."""
    shutil.rmtree(_place(name, folder), ignore_errors=True)


def _write_new(first: Path, value: str) -> Path:
    names = (first.with_name(f"{first.name}.{n}") if n > 1 else first for n in count(1))
    file = next(each for each in names if not each.exists())
    try:
        file.touch(mode=0o600, exist_ok=False)
        file.write_text(value)
    except OSError as error:
        raise ConnectError(f"cannot write a secret to {file}: {error.strerror}") from error
    return file


def _reference(file: Path) -> str:
    return f"${{directory:{file.parent}:{file.name}}}"


def _place(name: str, folder: Path) -> Path:
    return folder / _file_name(name)


def _file_name(name: str) -> str:
    return re.sub(r"[^\w.-]", "_", name).lstrip(".") or "_"
