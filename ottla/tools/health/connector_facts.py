"""Collects the state of Kafka Connect, from a worker or else from the cluster.

A worker's REST port is usually closed to other machines. But the cluster knows whether workers are
in their group, and their status topic has the last state of each connector.
"""

import asyncio
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec

from ottla.client.admin.admin import Admin
from ottla.client.admin.letter_topic import read_records
from ottla.client.admin.logs import Logs
from ottla.client.admin.values import TopicDescription
from ottla.model.ids import TopicPartition
from ottla.tools.connect.reports import Report, reports_for_checks
from ottla.tools.connect.secrets import redact, secrets_directory
from ottla.tools.connect.tasks import FAILED
from ottla.tools.connect.worker import DEFAULTS
from ottla.tools.connect.worker_client import URL_DEFAULT

WORKER_SETTING: Final = "http.console.connect.worker"

COLLECT_TIMEOUT_S: Final = 20.0
"""A worker that hangs, or databases that do, take several seconds each."""

_STATUS_TOPIC: Final = DEFAULTS["status.storage.topic"]
_STATUS_KEY: Final = re.compile(rb"status-(?:connector-(.+)|task-(.+)-\d+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectFacts:
    """The state of the Kafka Connect workers of one cluster."""

    worker: str
    """The address of the worker to ask."""
    is_configured: bool = False
    """Whether that address was specified, so that a worker is expected to run."""
    has_workers: bool | None = False
    """Whether any worker is connected to the cluster; ``None`` if groups were not seen."""
    reports: Sequence[Report] | None = None
    """The worker's reports, or ``None`` if it does not respond."""
    recorded: Sequence[str] = ()
    """The connectors in the status topic, which are collected if there are no reports."""
    recorded_as_failed: Sequence[str] = ()


class _Status(msgspec.Struct):
    state: str


async def collect_connect(
    admin: Admin,
    topics: Sequence[TopicDescription],
    broker_settings: Sequence[Mapping[str, str]],
    *,
    worker: str,
    has_workers: bool | None,
) -> ConnectFacts:
    """Return the facts. Without a ``worker``, the one in the brokers' settings is asked."""
    urls = (worker, *(each.get(WORKER_SETTING) for each in broker_settings))
    url = next(filter(None, urls), URL_DEFAULT)
    reports = None
    if has_workers or url != URL_DEFAULT:  # otherwise it could only be another cluster's worker
        reports = await asyncio.to_thread(reports_for_checks, url, secrets_directory(os.environ))
    topic = next((each for each in topics if each.name == _STATUS_TOPIC), None)
    states = await _recorded_states(admin, topic) if topic and reports is None else {}
    return ConnectFacts(
        worker=redact(url),
        is_configured=url != URL_DEFAULT,
        has_workers=has_workers,
        reports=reports,
        recorded=sorted(states),
        recorded_as_failed=sorted(name for name in states if FAILED in states[name]),
    )


async def _recorded_states(admin: Admin, topic: TopicDescription) -> dict[str, set[str]]:
    """Return the last states of each connector and its tasks; their traces may hold secrets."""
    partitions = [TopicPartition(topic.name, index) for index in range(len(topic.partitions))]
    logs = await Logs.of(admin, [topic.name])
    latest: dict[bytes, bytes | None] = {}
    for partition, offsets in (await logs.bounds(partitions)).items():
        async for record in read_records(admin, partition, offsets.start, offsets.stop):
            latest[record.key or b""] = record.value
    logs.check()
    states: dict[str, set[str]] = {}
    for key, value in latest.items():
        if value is None or not (found := _STATUS_KEY.fullmatch(key)):
            continue
        name = found[1] or found[2]
        if latest.get(b"status-connector-" + name, b"") is None:
            continue  # a task of a deleted connector
        try:
            state = msgspec.json.decode(value, type=_Status).state
        except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
            continue  # not written by a worker
        states.setdefault(name.decode(errors="replace"), set()).add(state)
    return states
