"""The archive of ``ottla up``: where it is, and what ``--archive`` means for topics.

Without the flag it is a directory beside the brokers' data, for the topics that enable it, unless
that could lose records: the parent of a configured ``log.dir`` may not be kept with it, and brokers
on other machines could not read it. With the flag, all topics are archived by default. The location
is stored with the data, because a later run without it could not read the archived records. Total
retention is never changed.
"""

import os
import subprocess
import sys
from pathlib import Path
from typing import Final
from uuid import uuid4

from ottla.cli.failure import CommandError
from ottla.common.config.brokers.archive_settings import ARCHIVE_EMBEDDED, ARCHIVE_LOCATION
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.config.brokers.sources import Found
from ottla.common.config.resolved_settings import resolve_topic_settings
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.runtime.stores import open_blocking_store
from ottla.model.errors import OttlaError
from ottla.model.limits import MIB
from ottla.model.store_location import parse_location
from ottla.model.wording import as_size, duration
from ottla.storage.directory.checkpoints import read_meta_properties

DEFAULT_DIRECTORY: Final = "archive"
LOCATION_FILE: Final = "archive-location"

CHECK_TIMEOUT_S: Final = 20
"""A bucket's own deadline for a wrong location is shorter; a network file system may have none."""

_QUORUM_KEYS: Final = ("controller.quorum.voters", "controller.quorum.bootstrap.servers")

_ORIGIN: Final = "the default of --archive"

TOPIC_DEFAULTS: Final = (
    Found("log.remote.storage.enable", "true", _ORIGIN),
    Found("log.local.retention.bytes", str(1024 * MIB), _ORIGIN),
    Found("log.local.retention.ms", "86400000", _ORIGIN),
    Found("log.segment.bytes", str(128 * MIB), _ORIGIN),
)
"""Only closed segments are archived, so they are smaller than Kafka's."""

_CHECK: Final = f"import sys, {__name__} as it; sys.exit(it.problem_of(*sys.argv[1:]) or 0)"


def checked_location(text: str) -> str:
    """Return a location that is the same from any working directory."""
    location = parse_location(text)
    return str(location.expanduser().absolute() if isinstance(location, Path) else location)


def stored_location(data: Path) -> str | None:
    """Return the value of ``--archive`` with which the data in ``data`` was last used."""
    try:
        location = parse_location((data / LOCATION_FILE).read_text().strip())
    except FileNotFoundError, NotADirectoryError:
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
    configured, has_own_directory = config.values.get(ARCHIVE_LOCATION), "log.dir" in config.values
    data = config.storage.log_dir if has_own_directory else config.storage.log_dir.parent
    if flag is not None and configured:
        raise CommandError(f"--archive and {ARCHIVE_LOCATION} cannot be combined; remove one")
    if configured is not None and flag is None:
        return ()
    location, default = stored_location(data), data.absolute() / DEFAULT_DIRECTORY
    if flag is not None and (wanted := checked_location(flag)) != location:
        check_location(wanted, location or str(default), config.storage.log_dir)
        store_location(data, location := wanted)
    if location is not None:
        return Found(ARCHIVE_LOCATION, location, "--archive"), *TOPIC_DEFAULTS
    if has_own_directory or any(key in config.values for key in _QUORUM_KEYS):
        return ()
    # A copy of the data could share a linked or mounted directory.
    is_embedded = not (os.path.islink(default) or os.path.ismount(default))  # noqa: PTH114 -- never raises
    return (
        Found(ARCHIVE_LOCATION, str(default), "the default location"),
        Found(ARCHIVE_EMBEDDED, str(is_embedded).lower(), "the default location"),
    )


def check_location(
    location: str, previous: str, log_dir: Path, *, timeout_s: float = CHECK_TIMEOUT_S
) -> None:
    """Try the store in another process, because one that has used a bucket cannot fork brokers."""
    command = [sys.executable, "-P", "-c", _CHECK, location, previous, str(log_dir)]
    try:
        checked = subprocess.run(  # noqa: S603
            command, capture_output=True, text=True, check=False, timeout=timeout_s
        )
    except subprocess.TimeoutExpired:
        raise CommandError(
            f"cannot use the archive: {location} did not complete a write within {timeout_s:g} s; "
            "check its server or mount, or specify another location"
        ) from None
    if checked.returncode:
        raise CommandError(f"cannot use the archive: {checked.stderr.strip()}")


def problem_of(location: str, previous: str, log_dir: str) -> str:
    """Return why the cluster in ``log_dir`` cannot change to a store; empty if it can."""
    try:
        store, name = open_blocking_store(location), f"probe-{uuid4()}"
        store.check()
        store.put(name, b"")
        store.delete([name])
        meta = read_meta_properties(PosixFileSystem(), Path(log_dir))
        if meta is None or not meta.cluster_id or _archives_in(location, meta.cluster_id):
            return ""
    except (OttlaError, OSError) as error:
        return str(error)
    try:
        archives = _archives_in(previous, meta.cluster_id)
    except OttlaError as error:
        return (
            f"this cluster's archive may be in {previous}, which cannot be read ({error}); to "
            f"abandon it, remove the file {LOCATION_FILE} from the data directory"
        )
    if archives:
        return (
            f"this cluster's archive is in {previous}, and {store.location} lacks it; copy "
            f"{archives[0]} there first, or omit --archive"
        )
    return ""


def _archives_in(location: str, cluster_id: str) -> list[str]:
    """Return the cluster's directories in a store. A directory that does not exist has none."""
    store = open_blocking_store(location, read_only=True)
    store.check()
    return [name for name in store.children() if name.startswith(f"{cluster_id}-")]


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
