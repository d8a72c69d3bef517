"""The continuous backups in a plan: where they go, and the keys of that bucket.

Every server runs the backup command, and the commands take turns. So no server is special, and the
location must be a bucket, which all of them reach and none of them takes along when it is lost.

The location and the schedule are public, and each server keeps them in ``server.json``. The keys
are only in the plan, in join files, and in a file that root alone can read.
"""

import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Final

from msgspec import Meta, Struct

from ottla.cli.failure import CommandError
from ottla.model.errors import InvalidConfigError
from ottla.model.replacing import replace
from ottla.model.store_location import BucketUrl, parse_location, without_secrets

BACKUP_USER: Final = "ottla-backup"
"""The name of the Unix user, and the name in the certificate with which it logs in."""

BACKUP_METRICS_PORT: Final = 8192

OFF: Final = "off"
INTERVAL_MS_DEFAULT: Final = 60_000
KEEP_MS_DEFAULT: Final = 30 * 86_400_000
DURATION_MS_MIN: Final = 1_000
DURATION_MS_MAX: Final = 36_500 * 86_400_000

_GOOGLE_KEY: Final = "GOOGLE_SERVICE_ACCOUNT_KEY"
_GOOGLE_FILE: Final = "GOOGLE_APPLICATION_CREDENTIALS"
_KEYS: Final = {
    "s3": (("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),),
    "gs": ((_GOOGLE_KEY,),),
    "az": (("AZURE_STORAGE_ACCOUNT_KEY",), ("AZURE_STORAGE_SAS_TOKEN",)),
}
"""The sets of variables that can be a lasting key. A session's token would expire."""

_PLACES: Final = {
    "s3": ("AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"),
    "gs": (),
    "az": ("AZURE_STORAGE_ACCOUNT_NAME",),
}
"""Variables that decide which bucket a URL means."""

VARIABLES: Final = frozenset(
    name for scheme, sets in _KEYS.items() for names in (*sets, _PLACES[scheme]) for name in names
)
_VALUE: Final = re.compile(r"[ -~]{1,16384}")

_Duration = Annotated[int, Meta(ge=DURATION_MS_MIN, le=DURATION_MS_MAX)]


class Backups(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The location and the schedule of a cluster's backups."""

    location: str
    interval_ms: _Duration = INTERVAL_MS_DEFAULT
    keep_ms: _Duration = KEEP_MS_DEFAULT

    def __post_init__(self) -> None:
        url = parse_location(self.location)
        if not isinstance(url, BucketUrl) or str(url) != self.location:
            raise ValueError("the location of backups is not the URL of a bucket")


class BackupSecrets(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """What a join file has for the backup service."""

    credential: str
    """The certificate and key of :data:`BACKUP_USER`, as one PEM text."""
    variables: dict[str, str] | None
    """The bucket's keys. ``None`` if they were lost with the plan; a server then keeps its own."""

    def __post_init__(self) -> None:
        for name, value in (self.variables or {}).items():
            if name not in VARIABLES or not _VALUE.fullmatch(value):
                raise ValueError("the keys of the backups' bucket contain something else")


class WantedBackups(Struct, frozen=True, kw_only=True):
    """The options of ``plan`` for backups; ``None`` keeps what the plan has."""

    location: str | None = None
    """A bucket's URL, or :data:`OFF`."""
    interval_ms: int | None = None
    keep_ms: int | None = None


def changed_backups(before: Backups | None, wanted: WantedBackups) -> Backups | None:
    """Return the backups of the new plan; raises :exc:`CommandError`."""
    backups = before
    if wanted.location == OFF:
        backups = None
    elif wanted.location is not None:
        location = str(_bucket(wanted.location))
        backups = replace(before, location=location) if before else Backups(location=location)
    if backups is not None:
        return replace(
            backups,
            interval_ms=wanted.interval_ms or backups.interval_ms,
            keep_ms=wanted.keep_ms or backups.keep_ms,
        )
    if wanted.interval_ms or wanted.keep_ms:
        raise CommandError(
            "--backup-every and --backup-keep apply only to a plan with backups; add --backups "
            "with the URL of a bucket"
        )
    return None


def check_location_after_restore(before: Backups | None, after: Backups | None) -> None:
    """Reject the old location for a restored cluster, whose backups that location would reject."""
    if before and after and before.location == after.location:
        raise CommandError(
            f"{without_secrets(before.location)} has the backups of the cluster before the "
            f"restore; add --backups with a new path in the bucket, or --backups {OFF}"
        )


def variables_for(location: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that servers need to use a bucket; raises :exc:`CommandError`."""
    url = _bucket(location)
    found = {name: value for name, value in environment.items() if value}
    names = [name for name in _PLACES[url.scheme] if name in found]
    if url.scheme == "az" and not names:
        raise CommandError(f"{url.base} has no account; set AZURE_STORAGE_ACCOUNT_NAME")
    if url.credentials is None:
        if url.scheme == "gs" and found.keys() & {_GOOGLE_KEY, _GOOGLE_FILE}:
            found[_GOOGLE_KEY] = _google_key(found)
        names += _key_names(url, found)
    for name in names:
        if not _VALUE.fullmatch(found[name]):
            raise CommandError(
                f"{name} is too long, or has a line break or another character that no key has; "
                "copy its value again"
            )
    return {name: found[name] for name in names}


def _bucket(location: str) -> BucketUrl:
    try:
        url = parse_location(location)
    except InvalidConfigError as error:
        raise CommandError(str(error)) from None
    if not isinstance(url, BucketUrl):
        raise CommandError(
            f"{location} is a directory, which would be lost with its server; specify a bucket "
            "such as s3://BUCKET/PATH, or see docs/backup.md for backups on another machine"
        )
    return url


def _key_names(url: BucketUrl, found: Mapping[str, str]) -> tuple[str, ...]:
    sets = _KEYS[url.scheme]
    is_temporary = url.scheme == "s3" and "AWS_SESSION_TOKEN" in found
    for names in sets:
        if found.keys() >= set(names) and not is_temporary:
            return names
    problem = (
        "AWS_SESSION_TOKEN is set, so the keys would expire; unset it, and"
        if is_temporary
        else f"there are no keys for {url.base};"
    )
    wanted = _GOOGLE_FILE if url.scheme == "gs" else " or ".join(map(" and ".join, sets))
    raise CommandError(
        f"{problem} set {wanted} to a key that the servers may keep, or add the option "
        "credentials=machine to the URL to use the role of cloud machines"
    )


def _google_key(found: Mapping[str, str]) -> str:
    """Return the key of a service account as one line of JSON."""
    name = _GOOGLE_KEY if _GOOGLE_KEY in found else _GOOGLE_FILE
    try:
        key = json.loads(found[name] if name == _GOOGLE_KEY else Path(found[name]).read_bytes())
    except OSError, ValueError:
        key = None
    if not isinstance(key, dict) or key.get("type") != "service_account":
        raise CommandError(
            f"{name} does not lead to the JSON key of a service account; create such a key, and "
            f"set only {_GOOGLE_FILE}, to the path of its file"
        )
    return json.dumps(key)
