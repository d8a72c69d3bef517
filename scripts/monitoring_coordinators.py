"""The panel and the alert for the memory of groups and transactional ids."""

from typing import Final

from monitoring_types import WARNING, Alert, Signal

from ottla.tools.health.coordinator_checks import MEMORY_RATIO_WARNING

COORDINATOR_SIGNALS: Final = (
    Signal(
        "Groups and transactional ids, of their memory",
        "ottla_coordinator_memory_ratio{$job}",
        unit="percentunit",
        alert=Alert(
            "OttlaCoordinatorMemoryHigh",
            f">= {MEMORY_RATIO_WARNING}",
            "5m",
            WARNING,
            "groups, offsets and transactional ids are filling their memory; when it is full, the "
            "broker rejects new ones",
            "[delete unused groups and reuse ids](operations.md#many-groups), or give the brokers "
            "more memory",
        ),
    ),
)
