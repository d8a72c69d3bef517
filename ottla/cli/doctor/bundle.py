"""Writes all facts and findings as JSON, for a bug report.

A bundle holds no records, users, rules, keys or credentials. Values of broker settings are filtered
by :mod:`ottla.tools.health.public_settings`, and log events by
:mod:`ottla.common.runtime.recent_events`.
"""

import json
import os
import platform
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import partial
from pathlib import Path

from ottla import __version__
from ottla.cli.doctor.broker_logs import BrokerLog
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding
from ottla.tools.health.public_settings import shown


def write_bundle(path: Path, facts: Facts, logs: Mapping[int, BrokerLog]) -> None:
    """Write a new file that only its owner can read; raises :exc:`OSError`."""
    loads = {broker_id: replace(load, clients=()) for broker_id, load in facts.loads.items()}
    facts = replace(facts, loads=loads)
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
        "findings": list(map(_without_reason, examine(facts, with_consequences=True))),
        "facts": replace(facts, broker_settings=settings, connect=None),
        "logs": logs,
    }
    text = json.dumps(_plain(document), indent=1, default=_text)
    with open(path, "x", encoding="utf-8", opener=partial(os.open, mode=0o600)) as file:
        file.write(f"{text}\n")


def _without_reason(finding: Finding) -> Finding:
    """Leave out a connector's error, which may quote a record or a user."""
    if not finding.connector:
        return finding
    return replace(finding, problem=finding.problem.partition(": ")[0])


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
