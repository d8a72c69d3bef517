"""The signals of degraded machines; see ``scripts/monitoring_signals.py``."""

from typing import Final

from monitoring_types import WARNING, Alert, Signal

ONLY_DEMOTED_LAG: Final = (
    "on (job) sum by (job) (ottla_partitions_under_replicated{$job}) <= "
    "sum by (job) (ottla_partitions_under_replicated_by_demotion{$job})"
)

_DISK_IS_UNWRITABLE: Final = (
    "on (job, cause) label_replace(ottla_directory_is_full{$job} + "
    "ottla_directory_is_stalled{$job} + ottla_directory_has_failed{$job} > 0, "
    '"cause", "disk", "", "")'
)


def demoted_for(cause: str) -> str:
    """Return the ``unless`` of an alert about one broker that its demotion replaces."""
    return f'on (job, instance) ottla_broker_is_demoted{{$job, cause="{cause}"}} > 0'


DEGRADATION_SIGNALS: Final = (
    Signal(
        "Demoted brokers",
        "max by (job, broker, cause) (ottla_cluster_broker_is_demoted{$job})",
        "broker {{broker}} {{cause}}",
        alert=Alert(
            "OttlaBrokerDemoted",
            "> 0",
            "1m",
            WARNING,
            "a broker is [demoted](degraded-machines.md); the label `cause` is `disk`, `link`, "
            "`processor`, `clock` or `operator`",
            "`ottla doctor` has the measurement; repair the machine, and restart no other broker",
            _DISK_IS_UNWRITABLE,
        ),
    ),
    Signal("Delay of a disk sync", "ottla_disk_delay_seconds{$job}", unit="s"),
    Signal("Delay of the event loop", "ottla_event_loop_delay_seconds{$job}", unit="s"),
    Signal(
        "Delay of links",
        "ottla_link_delay_seconds{$job}",
        "{{instance}} to broker {{peer}}",
        "s",
        is_ranked=True,
    ),
)
