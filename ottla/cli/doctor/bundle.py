"""The file for a bug report: all facts and findings, as JSON that its sender can read first.

The facts hold no records, users, rules, keys or credentials of the caller. Only settings of brokers
can carry a secret, such as a password in a URL. So a text is kept only if its setting is known to
be harmless: one that a later version adds is withheld.
"""

from __future__ import annotations

import json
import os
import platform
import re
from collections.abc import Mapping, Sequence
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import partial
from pathlib import Path
from typing import Final

from ottla import __version__
from ottla.cli.doctor.facts import Facts
from ottla.cli.doctor.finding import Finding
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace

WITHHELD: Final = "(withheld)"

_NO_TEXT: Final = re.compile(r"|true|false|-?\d[\d.E]*")
_HARMLESS: Final = frozenset(
    (
        "advertised.listeners",
        "broker.rack",
        "compression.type",
        "controller.quorum.voters",
        "diagnostics.format",
        "diagnostics.level",
        "grpc.advertised",
        "grpc.inter.broker.listener",
        "grpc.listen",
        "grpc.security.protocol.map",
        "http.listen",
        "listen.host",
        "listener.security.protocol.map",
        "listeners",
        "log.cleanup.policy",
        "log.dir",
        "log.message.timestamp.type",
        "sasl.enabled.mechanisms",
        "ssl.client.auth",
    )
)


def shown(key: str, value: str) -> str:
    """Return the value of a broker's setting as strangers may see it."""
    return value if key in _HARMLESS or _NO_TEXT.fullmatch(value) else WITHHELD


def write_bundle(path: Path, facts: Facts, findings: Sequence[Finding]) -> None:
    """Write a new file that only its owner can read; raises :exc:`OSError`."""
    settings = {
        broker_id: {key: shown(key, value) for key, value in its.items()}
        for broker_id, its in facts.broker_settings.items()
    }
    document = {
        "made_by": {
            "ottla": __version__,
            "python": platform.python_version(),
            "platform": platform.platform(),
        },
        "findings": findings,
        "facts": replace(facts, broker_settings=settings),
    }
    text = json.dumps(_plain(document), indent=1, default=_text)
    with open(path, "x", encoding="utf-8", opener=partial(os.open, mode=0o600)) as file:
        file.write(f"{text}\n")


def _plain(value: object) -> object:
    if is_dataclass(value):
        return {each.name: _plain(getattr(value, each.name)) for each in fields(value)}
    if isinstance(value, Mapping):
        return {str(key): _plain(each) for key, each in value.items()}
    if isinstance(value, TopicPartition):
        return str(value)
    if isinstance(value, list | tuple | frozenset):
        return list(map(_plain, value))
    return value.name.lower() if isinstance(value, Enum) else value


def _text(value: object) -> str:
    return value.hex() if isinstance(value, bytes) else str(value)
