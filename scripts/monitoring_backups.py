"""The signals of continuous backups; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_types import CRITICAL, WARNING, Alert, Signal

BACKUP_SIGNALS: Final = (
    Signal(
        "Backup command down",
        "1 - up{$backup_job}",
        alert=Alert(
            "OttlaBackupDown",
            "> 0",
            "5m",
            CRITICAL,
            "the [backup command](backup.md#continuous-backups) does not respond to Prometheus",
            "read its log, and start it; if it runs, check `--metrics-listen`",
        ),
    ),
    Signal(
        "Age of the newest complete backup, in intervals",
        "(time() - ottla_backup_last_success_timestamp_seconds{$backup_job})"
        " / ottla_backup_interval_seconds",
        alert=Alert(
            "OttlaBackupOverdue",
            "> 2",
            "10m",
            CRITICAL,
            "backups fail, are incomplete, or take much longer than their interval",
            "the backup command's log gives the reason",
        ),
    ),
    Signal(
        "Partitions with gaps in the newest backup",
        "ottla_backup_incomplete_partitions{$backup_job}",
        alert=Alert(
            "OttlaBackupIncomplete",
            "> 0",
            "5m",
            WARNING,
            "backups [lack records](backup.md#incomplete-backups) that brokers cannot read",
            "the backup command's log gives the offsets and the reason",
        ),
    ),
    Signal(
        "Pruning fails",
        "ottla_backup_is_pruning_failing{$backup_job}",
        alert=Alert(
            "OttlaBackupPruningFailing",
            "> 0",
            "1h",
            WARNING,
            "old backups, and the deleted records in them, are not removed",
            "the backup command's log gives the reason",
        ),
    ),
)
