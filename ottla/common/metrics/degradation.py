"""A broker's delays, and demotions, as gauges."""

from collections.abc import Iterable

from ottla.common.metrics.metric import Metric, single
from ottla.common.metrics.samples import DegradationSample
from ottla.model.demotion import DemotionCause

_MEDIAN = "the median of the last ten seconds; 0 while nothing is written or demotion is off"


def degradation_metrics(sample: DegradationSample) -> Iterable[Metric]:
    """Yield the gauges."""
    own, delays = sample.causes.get(sample.broker_id), sample.delays
    yield Metric(
        "ottla_broker_is_demoted",
        "1 if this broker is demoted for the cause.",
        ("cause",),
        [((each.label,), int(each is own)) for each in DemotionCause if each.value],
    )
    # A broker that is cut off does not learn of its own demotion.
    yield Metric(
        "ottla_cluster_broker_is_demoted",
        "1 for each demoted broker, with the cause, according to this broker's metadata.",
        ("broker", "cause"),
        [
            ((str(broker_id), cause.label if cause else ""), int(cause is not None))
            for broker_id, cause in sample.causes.items()
        ],
    )
    yield single(
        "ottla_partitions_under_replicated_by_demotion",
        "Partitions that this broker leads, and of which only demoted replicas are out of sync.",
        sample.under_replicated_partitions,
    )
    yield single(
        "ottla_disk_delay_seconds",
        f"Duration of a small synced write: {_MEDIAN}.",
        delays.disk_ms / 1000,
    )
    yield single(
        "ottla_event_loop_delay_seconds",
        f"How late the event loop's timers are: {_MEDIAN}.",
        delays.loop_ms / 1000,
    )
    yield Metric(
        "ottla_link_delay_seconds",
        f"What a round trip to another broker takes beyond twice its shortest: {_MEDIAN}.",
        ("peer",),
        [
            ((str(peer),), delays.links_ms.get(peer, 0) / 1000)
            for peer in sample.causes
            if peer != sample.broker_id
        ],
    )
