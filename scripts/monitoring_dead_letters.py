"""The signals for records that stream applications and loaders have set aside."""

from typing import Final

from monitoring_types import WARNING, Alert, Signal

_WRITTEN: Final = 'ottla_produced_records_total{$job, topic=~"dlq[.].*", topic!~".*[.]resolved"}'
# The topic is created with its first letter, so no sample is from before that.
_NEW: Final = f"({_WRITTEN} unless {_WRITTEN} offset $window) or increase({_WRITTEN}[$window])"

APPLICATION_DEAD_LETTERS: Final = Signal(
    "Dead letters of applications",
    f'(sum by (job, group) (label_replace({_NEW}, "group", "$1", "topic", "dlq[.](.*)")) '
    "unless on (job, group) ottla_share_dead_letters_total{$job})",
    "{{group}}",
    is_ranked=True,
    alert=Alert(
        "OttlaApplicationDeadLetters",
        "> 0",
        "1m",
        WARNING,
        "a stream application or a consumer has [set records aside](streams.md#bad-records)",
        "see `ottla queue dead-letters GROUP`; fix the cause, and resend or discard them",
    ),
)

LOADER_DEAD_LETTERS: Final = Signal(
    "Dead letters of loaders",
    "max by (job, connector) (ottla_connect_dead_letters{$connect_job})",
    legend="{{connector}}",
    alert=Alert(
        "OttlaLoaderDeadLetters",
        "> 0",
        "5m",
        WARNING,
        "a loader has [set records aside](warehouse.md#bad-records), so its tables lack them",
        "see `ottla connect dead-letters NAME`; fix the cause, and resend or discard them",
    ),
)
