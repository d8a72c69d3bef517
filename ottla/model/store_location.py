"""The location of an object store: a directory, or the URL of a bucket.

A valid location has no secrets, so it may appear in messages and settings. Keys come from the
environment. An invalid one is shown only through :func:`without_secrets`.
"""

import re
from pathlib import Path
from typing import Final
from urllib.parse import unquote

from msgspec import Struct

from ottla.model.errors import InvalidConfigError

SCHEMES: Final = ("s3", "gs", "az")

_PORT: Final = r"(:([0-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?"
ENDPOINT: Final = re.compile(
    rf"https?://(\w[\w.-]*|\[[0-9a-fA-F:.]+\]){_PORT}(/[\w./-]*)?", re.ASCII
)

_URL: Final = re.compile(r"([A-Za-z][A-Za-z0-9+.-]*)://([^/?]*)([^?]*)(?:\?(.*))?", re.DOTALL)
_MISTYPED: Final = re.compile(r"(s3|gs|az):", re.IGNORECASE)
_BUCKET: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")
_PREFIX_PART: Final = re.compile(r"(?!\.\.?$)[A-Za-z0-9._=+,:!()-]+")
_OPTIONS: Final = {
    "endpoint": ENDPOINT,
    "region": re.compile(r"[A-Za-z0-9_-]+"),
    "credentials": re.compile(r"machine"),
}


class BucketUrl(Struct, frozen=True, kw_only=True):
    """``SCHEME://BUCKET/PREFIX?endpoint=URL&region=NAME&credentials=machine``."""

    scheme: str
    bucket: str
    prefix: str = ""
    endpoint: str | None = None
    region: str | None = None
    credentials: str | None = None
    """``machine`` allows asking the cloud's metadata service for credentials."""

    def __str__(self) -> str:
        query = "&".join(f"{key}={value}" for key in _OPTIONS if (value := getattr(self, key)))
        return self.base + (f"?{query}" if query else "")

    @property
    def base(self) -> str:
        """The URL without its options."""
        return f"{self.scheme}://{self.bucket}/{self.prefix}".rstrip("/")


def without_secrets(text: str) -> str:
    """Return a location, which may be invalid, without the parts that could hold a secret."""
    scheme, colon, rest = text.partition(":")
    if not _is_url(text):
        return text
    if "@" in rest:  # a secret may contain any separator
        return f"{scheme}://..."
    shown = re.split(r"[?#&;\s]|(?<=[^/]):", rest, maxsplit=1)[0]
    return scheme + colon + shown + "..." * (shown != rest)


def parse_location(text: str) -> Path | BucketUrl:
    """Return the directory or bucket that ``text`` names; :exc:`InvalidConfigError` if none."""
    if not text:
        raise InvalidConfigError("the location is empty; specify a directory or a bucket's URL")
    return _parse_url(text) if _is_url(text) else Path(text)


def _is_url(text: str) -> bool:
    return bool(_URL.match(text) or _MISTYPED.match(text))


def _parse_url(text: str) -> BucketUrl:
    found = _URL.fullmatch(text)

    def invalid(problem: str) -> InvalidConfigError:
        return InvalidConfigError(f"{without_secrets(text)} {problem}")

    if found is None or found[1].lower() not in SCHEMES:
        raise invalid("is not a supported URL; specify s3://, gs:// or az://BUCKET/PATH")
    if "@" in text or ":" in found[2]:
        raise invalid(
            "contains a user, key or port; put keys into environment variables, and specify a "
            "server as in s3://BUCKET/PATH?endpoint=https://HOST:PORT"
        )
    if not _BUCKET.fullmatch(found[2]):
        raise invalid("has no valid bucket name; use letters, digits, dots and hyphens")
    parts = [part for part in found[3].split("/") if part]
    if not all(map(_PREFIX_PART.fullmatch, parts)):
        raise invalid("has an invalid path; use letters, digits, slashes and the characters ._-=")
    options: dict[str, str] = {}
    for option in filter(None, (found[4] or "").split("&")):
        key, _, value = option.partition("=")
        if key not in _OPTIONS or key in options or not _OPTIONS[key].fullmatch(unquote(value)):
            raise invalid(
                "has an invalid option; the options are endpoint=https://HOST:PORT, region=NAME "
                "and credentials=machine, and keys belong in environment variables"
            )
        options[key] = unquote(value)
    if "region" in options and found[1].lower() != "s3":
        raise invalid("has the option region, which applies only to s3://; remove it")
    return BucketUrl(scheme=found[1].lower(), bucket=found[2], prefix="/".join(parts), **options)
