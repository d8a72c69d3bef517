"""The topic in which continuous backups report their progress, so that a client can check it.

Only the last record counts. A backup includes this topic, so each record names its cluster: a
restored cluster has no backups, whatever the records of its source say.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import msgspec

from ottla.client.admin.admin import Admin
from ottla.client.admin.letter_topic import read_records
from ottla.client.admin.logs import Logs
from ottla.client.admin.queue_creation import topic_exists
from ottla.client.admin.values import NewTopic
from ottla.client.producer.producer import Producer
from ottla.model.errors import TopicAlreadyExistsError
from ottla.model.ids import TopicPartition

REPORTS_TOPIC: Final = "_ottla_backups"

REPORT_TIMEOUT_S: Final = 15.0
"""Enough to replace a broker that has died. A report must not delay a backup for longer."""

_PARTITION: Final = TopicPartition(REPORTS_TOPIC, 0)
_KEY: Final = b"newest"


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupReport:
    """The state of a cluster's continuous backups."""

    cluster_id: str
    interval_ms: int
    time_ms: int
    """The time that the newest complete backup reaches; without one, when backups were started."""
    has_backup: bool
    location: str = ""
    keep_ms: int | None = None
    """The period of ``--keep-since``, if there is one."""
    oldest_ms: int | None = None
    """No backup is older; ``None`` until they were pruned."""


async def last_report(admin: Admin, cluster_id: str) -> BackupReport | None:
    """Return the cluster's last report, if there is one. The topic must exist."""
    logs = await Logs.of(admin, [REPORTS_TOPIC])
    bounds = await logs.bounds([_PARTITION])
    logs.check()
    offsets, report = bounds[_PARTITION], None
    for offset in offsets[-1:]:
        async for record in read_records(admin, _PARTITION, offset, offsets.stop):
            with suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                report = msgspec.json.decode(record.value or b"", type=BackupReport)
    return report if report and report.cluster_id == cluster_id else None


async def report_backups(
    admin: Admin,
    producer: Producer,
    *,
    interval_ms: int,
    backup_ms: int | None,
    now_ms: int,
    location: str = "",
    keep_ms: int | None = None,
    oldest_ms: int | None = None,
) -> None:
    """Report a complete backup or, if ``backup_ms`` is ``None``, only that backups are expected.

    This starts and stops ``producer``. Raises :exc:`OttlaError` or :exc:`TimeoutError`.
    """
    async with asyncio.timeout(REPORT_TIMEOUT_S):
        cluster_id = (await admin.describe_cluster()).cluster_id
        if not await topic_exists(admin, REPORTS_TOPIC):
            with suppress(TopicAlreadyExistsError):
                topic = NewTopic(REPORTS_TOPIC, 1, configs={"cleanup.policy": "compact"})
                await admin.create_topics([topic])
        if backup_ms is None and await last_report(admin, cluster_id):
            return
        report = BackupReport(
            cluster_id=cluster_id,
            interval_ms=interval_ms,
            time_ms=now_ms if backup_ms is None else backup_ms,
            has_backup=backup_ms is not None,
            location=location,
            keep_ms=keep_ms,
            oldest_ms=oldest_ms,
        )
        async with producer:
            value = msgspec.json.encode(report)
            await producer.send_and_wait(REPORTS_TOPIC, value, key=_KEY, partition=0)


async def forget_reports(admin: Admin) -> None:
    """Delete the topic, so that backups are no longer expected."""
    if await topic_exists(admin, REPORTS_TOPIC):
        await admin.delete_topics([REPORTS_TOPIC])
