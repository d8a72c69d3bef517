"""The signals of mirrors, from the leaders of copies; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_types import CRITICAL, WARNING, Alert, Signal

from ottla.model.mirroring import MIRROR_BEHIND_MS, MIRROR_SILENT_MS

MIRROR_SIGNALS: Final = (
    Signal(
        "Time since a mirror's last report",
        "max by (job, topic) (ottla_mirror_report_age_seconds{$job})",
        "{{topic}}",
        "s",
        is_ranked=True,
        alert=Alert(
            "OttlaMirrorNotRunning",
            f">= {MIRROR_SILENT_MS // 1000}",
            "2m",
            CRITICAL,
            "no mirror updates a copy",
            "start the [mirror](migration.md), or promote the copy",
        ),
    ),
    Signal(
        "Partitions that a mirror does not copy",
        "sum by (job, topic) (ottla_mirror_has_problem{$job})",
        "{{topic}}",
        is_ranked=True,
        alert=Alert(
            "OttlaMirrorStopped",
            "> 0",
            "5m",
            CRITICAL,
            "a mirror has stopped a partition, or cannot reach its source",
            "`ottla doctor` gives the reason",
        ),
    ),
    Signal(
        "Lag of copies",
        "max by (job, topic) (ottla_mirror_behind_seconds{$job})",
        "{{topic}}",
        "s",
        is_ranked=True,
        alert=Alert(
            "OttlaMirrorBehind",
            f">= {MIRROR_BEHIND_MS // 1000}",
            "10m",
            WARNING,
            "a copy is more than a minute behind its source",
            "divide the topics among several mirrors",
        ),
    ),
)
