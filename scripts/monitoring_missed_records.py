"""The signals of records that were deleted unread; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_omissions import rate_of_queues
from monitoring_types import WARNING, Alert, Signal

GROUP_MISSED_RECORDS: Final = Signal(
    "Missed records",
    "(sum by (job, group, topic) (ottla_group_missed_records{$job})"
    " or 0 * sum by (job, group, topic) (ottla_group_lag_records{$job}))",
    "{{group}} {{topic}}",
    is_ranked=True,
    alert=Alert(
        "OttlaGroupMissedRecords",
        "> 0",
        "1m",
        WARNING,
        "records were deleted before a group read them",
        "see [missed records](groups.md#missed-records); raise the topic's retention",
    ),
)

QUEUE_MISSED_RECORDS: Final = Signal(
    "Records deleted before a queue finished them",
    rate_of_queues("ottla_share_deleted_records_total"),
    "{{group}}",
    "ops",
    is_ranked=True,
    alert=Alert(
        "OttlaQueueMissedRecords",
        "> 0",
        "1m",
        WARNING,
        "records were deleted before a queue or share group finished them",
        "add workers, or [keep unfinished records](queues.md#retention)",
    ),
)
