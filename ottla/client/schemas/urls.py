"""Parses the URLs of a schema registry, and keeps their passwords out of messages."""

import re
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import SplitResult, unquote, urlsplit

from ottla.model.errors import InvalidConfigError

_URL: Final = re.compile(r"https?://[!-~]+", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One URL of a registry."""

    uses_tls: bool
    host: str
    port: int
    authority: str
    path: str
    credentials: tuple[str, str] | None = field(repr=False)
    """The user and password in the URL."""

    def __str__(self) -> str:
        return f"http{'s' * self.uses_tls}://{self.authority}{self.path}"


def parse_urls(urls: str) -> list[Endpoint]:
    """Parse URLs that are separated by commas."""
    return [_endpoint(url) for url in re.split(r"\s*,\s*(?=https?://)", urls.strip())]


def _endpoint(url: str) -> Endpoint:
    parts: SplitResult | None
    try:
        parts = urlsplit(url)
        port = parts.port
        (parts.hostname or "").encode("idna")
    except ValueError:
        parts = port = None
    if (
        parts is None
        or not parts.hostname
        or not _URL.fullmatch(url)
        or parts.query
        or parts.fragment
        or "@" in parts.path
    ):
        raise InvalidConfigError(
            f"the schema registry's URL {url.rpartition('@')[2]!r} is not valid; write "
            "http://HOST:PORT or https://USER:PASSWORD@HOST:PORT, with special characters "
            "percent-encoded"
        )
    uses_tls = parts.scheme == "https"
    credentials = None
    if parts.username is not None:
        credentials = unquote(parts.username), unquote(parts.password or "")
    return Endpoint(
        uses_tls,
        parts.hostname,
        port or (443 if uses_tls else 80),
        parts.netloc.rpartition("@")[2],
        parts.path.rstrip("/"),
        credentials,
    )
