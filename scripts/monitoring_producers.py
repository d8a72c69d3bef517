"""The panels and the alert for the memory of idempotent producers."""

from typing import Final

from monitoring_types import WARNING, Alert, Signal

PRODUCER_SIGNALS: Final = (
    Signal(
        "Producer states, of their budget",
        "ottla_producer_states{$job} / ottla_producer_states_max{$job}",
        unit="percentunit",
    ),
    Signal(
        "Idle time of evicted producers",
        "(ottla_producer_eviction_idle_seconds{$job} and "
        "increase(ottla_producer_states_evicted_total{$job}[$window]) > 0)",
        unit="s",
        alert=Alert(
            "OttlaProducersEvicted",
            "< 900",
            "1m",
            WARNING,
            "a broker forgets producers so soon that their retries could be appended twice",
            "`ottla doctor` names the clients that create them; [reuse producers]"
            "(operations.md#many-producers)",
        ),
    ),
)
