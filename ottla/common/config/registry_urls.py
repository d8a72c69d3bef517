"""Reads and writes the URLs by which a broker advertises its schema registry."""

import re
from collections.abc import Mapping
from typing import Final

from ottla.model.limits import BROKER_LISTENER_NAME_CHARACTERS_MAX

REGISTRY_ADVERTISED: Final = "schema.registry.advertised"

_URL: Final = re.compile(
    rf"(?:([A-Za-z0-9_.-]{{1,{BROKER_LISTENER_NAME_CHARACTERS_MAX}}})=)?"
    r"((?:https?://)?[A-Za-z0-9_.:\[\]-]{1,260}(?:/[A-Za-z0-9_./-]{0,200}?)?)/?"
)


def write_urls(urls: Mapping[str, str]) -> str:
    """Return URLs by the name of a listener as the value of ``schema.registry.advertised``."""
    return ",".join(f"{name}={url}" if name else url for name, url in urls.items())


def parse_urls(text: str) -> dict[str, str]:
    """Read what :func:`write_urls` wrote; raises :exc:`ValueError`."""
    urls: dict[str, str] = {}
    for part in text.split(",") if text else ():
        match = _URL.fullmatch(part.strip())
        if match is None or (name := (match[1] or "").upper()) in urls:
            raise ValueError(text)
        urls[name] = match[2]
    return urls
