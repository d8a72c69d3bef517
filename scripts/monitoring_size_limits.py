"""The signals of ``max.topic.bytes``; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_types import CRITICAL, WARNING, Alert, Signal

_LIMIT_USED: Final = (
    "max by (job, topic) (ottla_partition_size_limit_used_bytes{$job} / "
    "(ottla_partition_size_limit_bytes{$job} > 0))"
)

SIZE_LIMIT_SIGNALS: Final = (
    Signal(
        "Size limit used, by a topic's fullest partition",
        _LIMIT_USED,
        "{{topic}}",
        "percentunit",
        is_ranked=True,
        alert=Alert(
            "OttlaTopicNearlyFull",
            ">= 0.8",
            "5m",
            WARNING,
            "a topic has used 80 % of its size limit",
            "free space in it, or raise its [limit](operations.md#limiting-a-topic)",
        ),
    ),
    Signal(
        "Topics at their size limit",
        f"({_LIMIT_USED} >= bool 1)",
        "{{topic}}",
        is_ranked=True,
        alert=Alert(
            "OttlaTopicFull",
            "> 0",
            "1m",
            CRITICAL,
            "a topic has reached its size limit, and rejects producers",
            "free space in it, or raise its [limit](operations.md#limiting-a-topic)",
        ),
    ),
)
