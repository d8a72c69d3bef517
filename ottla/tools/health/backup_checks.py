"""Checks that continuous backups, if the cluster has any, are still being created."""

from collections.abc import Iterator
from typing import Final

from ottla.client.admin.backup_reports import REPORTS_TOPIC
from ottla.model.wording import duration
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

OVERDUE_INTERVALS: Final = 2
OVERDUE_GRACE_MS: Final = 600_000
"""The extra time before a backup is overdue. The alert ``OttlaBackupOverdue`` has the same limit.
"""


def check_age(facts: Facts) -> Iterator[Finding]:
    """Find backups that have stopped, or have never succeeded."""
    if (report := facts.backups) is None:
        return
    age_ms = facts.now_ms - report.time_ms
    if age_ms <= OVERDUE_INTERVALS * report.interval_ms + OVERDUE_GRACE_MS:
        return
    yield Finding(
        severity=Severity.WARNING,
        check="backups",
        problem=f"The newest complete backup is {duration(age_ms)} old, although one is due every "
        f"{duration(report.interval_ms)}."
        if report.has_backup
        else f"Continuous backups were started {duration(age_ms)} ago, but none is complete yet.",
        remedy="Find the reason in the backup command's log; on servers, run 'journalctl -u "
        f"ottla-backup'. If you have ended backups on purpose, delete the topic {REPORTS_TOPIC}.",
    )
