"""The archive of ``ottla up``: where it is, and what ``--archive`` means for topics.

Without the flag it is a directory beside the brokers' data, for the topics that enable it. With the
flag, all topics are archived by default. The location is stored with the data, because a later run
without it could not read the archived records. Total retention is never changed.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Final
from uuid import uuid4

from ottla.cli.failure import CommandError
from ottla.config.archive_settings import ARCHIVE_LOCATION
from ottla.config.broker_config import BrokerConfig
from ottla.config.sources import Found
from ottla.config.topic_settings import resolve_topic_settings
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.store_location import parse_location
from ottla.model.wording import as_size, duration
from ottla.runtime.posix import PosixFileSystem
from ottla.runtime.stores import open_blocking_store

DEFAULT_DIRECTORY: Final = "archive"
LOCATION_FILE: Final = "archive-location"

_ORIGIN: Final = "the default of --archive"

TOPIC_DEFAULTS: Final = (
    Found("log.remote.storage.enable", "true", _ORIGIN),
    Found("log.local.retention.bytes", str(1024 * MIB), _ORIGIN),
    Found("log.local.retention.ms", "86400000", _ORIGIN),
    Found("log.segment.bytes", str(128 * MIB), _ORIGIN),
)
"""Only closed segments are archived, so they are smaller than Kafka's."""

_CHECK: Final = f"import sys, {__name__} as it; sys.exit(it.problem_of(sys.argv[1]) or 0)"


def checked_location(text: str) -> str:
    """Return a location that is the same from any working directory."""
    location = parse_location(text)
    return str(location.expanduser().absolute() if isinstance(location, Path) else location)


def stored_location(data: Path) -> str | None:
    """Return the value of ``--archive`` with which the data in ``data`` was last used."""
    try:
        location = parse_location((data / LOCATION_FILE).read_text().strip())
    except (FileNotFoundError, NotADirectoryError):
        return None
    except (OSError, UnicodeError, OttlaError) as error:
        raise CommandError(
            f"cannot read {data / LOCATION_FILE} ({error}); remove it, and specify --archive"
        ) from None
    return str(data.absolute() / location if isinstance(location, Path) else location)


def store_location(data: Path, location: str) -> None:
    """Record the location; one within ``data`` moves with it."""
    if Path(location).is_relative_to(data.absolute()):
        location = f"./{Path(location).relative_to(data.absolute())}"
    try:
        data.mkdir(parents=True, exist_ok=True)
        PosixFileSystem().replace(data / LOCATION_FILE, f"{location}\n".encode())
    except OSError as error:
        raise CommandError(
            f"cannot write {data / LOCATION_FILE}: {error.strerror}; choose another directory with "
            "--data"
        ) from None


def archive_defaults(flag: str | None, config: BrokerConfig) -> tuple[Found, ...]:
    """Return the settings that apply unless the user sets them; checks a new location."""
    data, configured = config.storage.log_dir.parent, config.values.get(ARCHIVE_LOCATION)
    if flag is not None and configured:
        raise CommandError(f"--archive and {ARCHIVE_LOCATION} cannot be combined; remove one")
    if configured is not None and flag is None:
        return ()
    location = stored_location(data)
    if flag is not None and (wanted := checked_location(flag)) != location:
        _check(wanted)
        store_location(data, location := wanted)
    if location is None:
        default = str(data.absolute() / DEFAULT_DIRECTORY)
        return (Found(ARCHIVE_LOCATION, default, "the default location"),)
    return Found(ARCHIVE_LOCATION, location, "--archive"), *TOPIC_DEFAULTS


def _check(location: str) -> None:
    """In another process, because one that has used a bucket cannot fork brokers."""
    command = [sys.executable, "-c", _CHECK, location]
    checked = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
    if checked.returncode:
        raise CommandError(f"cannot use the archive: {checked.stderr.strip()}")


def problem_of(location: str) -> str:
    """Return why a store cannot be listed and written; empty if it can."""
    try:
        store, name = open_blocking_store(location), f"probe-{uuid4()}"
        store.check()
        store.put(name, b"")
        store.delete([name])
    except OttlaError as error:
        return str(error)
    return ""


def archive_line(config: BrokerConfig) -> str:
    """Describe the archive in the summary, if topics use it by default."""
    topics = resolve_topic_settings({}, config.values)
    if not (topics.remote_storage_enable and (location := config.values.get(ARCHIVE_LOCATION))):
        return ""
    local = [as_size(topics.local_retention_bytes)] * (topics.local_retention_bytes >= 0)
    local += [duration(topics.local_retention_ms)] * (topics.local_retention_ms >= 0)
    on_disk = f"disks keep {' or '.join(local)} per partition; " if local else ""
    expiry = "never expire"
    if topics.retention_ms >= 0:
        expiry = f"expire after {duration(topics.retention_ms)} (retention.ms)"
    return f"Archive  {location}\n         {on_disk}records {expiry}\n"
