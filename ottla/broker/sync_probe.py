"""The probe ``/syncedz``: whether the next broker may be restarted after this one.

A broker is ready (``/readyz``) before its replicas have caught up. A rolling restart that went on
then would take a second replica out of the in-sync sets, and stop writes. So this probe also waits
until the broker is in sync, except

* for a partition without a leader, because no replica can catch up with it;
* for a replica that a reassignment adds, because writes do not depend on it yet;
* while it is *set aside*, that is demoted or full, because then it is not meant to join.

A restart is as harmful while any broker is *missed*: it is out of sync for a partition that has no
in-sync replica to spare. A demoted broker would rejoin, but only if it keeps up, and at its speed.
Full brokers are not missed where a full one is in sync too, because producers are rejected there
anyway, and restarts with larger disks may have to end that.

``/syncedz?strict``, which ``ottla health --synced`` requests, fails on all brokers while one is
missed. But ``/syncedz`` is also the readiness of Kubernetes' pods, and an outage must not fail it
everywhere. So it fails only for a missed broker that is set aside, and only

* on that broker, which makes the disruption budget protect the others;
* on a broker that has not passed since its start, which halts a rollout, unless it is the healthy
  broker that has been running longest.

The image is never older than this start: a broker is ready only after it has applied its own
registration, which removes its previous process from the in-sync sets.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.demotion import DemotionCause
from ottla.model.ids import NO_BROKER, BrokerId
from ottla.model.image import BrokerImage, ClusterImage, TopicImage
from ottla.model.replica_health import is_under_replicated, lagging_replicas, required_replicas
from ottla.model.wording import counted, plural

ROLLOUT_HALTED: Final = Event("broker.rollout_halted", Severity.WARNING)


class SyncProbe:
    """The probe of one broker process. It needs no login, so its reasons name no topic."""

    def __init__(
        self,
        broker_id: BrokerId,
        *,
        readiness: Callable[[], str | None],
        image: Callable[[], ClusterImage],
        is_full: Callable[[], bool],
        min_insync_replicas: Callable[[TopicImage], int],
    ) -> None:
        """``image`` and ``min_insync_replicas`` are called only while ``readiness`` passes."""
        self._broker_id = broker_id
        self._readiness = readiness
        self._image = image
        self._is_full = is_full
        self._min_insync_replicas = min_insync_replicas
        self._has_caught_up = self._has_passed = self._has_logged = False
        self._counted: tuple[ClusterImage, Mapping[int, int]] | None = None

    def __call__(self) -> str | None:
        """Return why the probe fails, or ``None``."""
        if (reason := self._why_not_in_sync()) is not None:
            return reason
        image = self._image()
        aside = {key for key, each in image.brokers.items() if _is_set_aside(each)}
        missed = {key: n for key, n in self._missed(image).items() if key in aside} if aside else {}
        is_halting = not self._has_passed and self._has_elder(image)
        if self._broker_id in missed or (missed and is_halting):
            reason = _reason(image, missed)
            if is_halting and not self._has_logged:  # Kubernetes shows only the status code
                self._has_logged = True
                emit(ROLLOUT_HALTED, reason=reason)
            return reason
        self._has_passed = True
        return None

    def strictly(self) -> str | None:
        """Return why no other broker should be restarted now, or ``None``."""
        if (reason := self._why_not_in_sync()) is not None:
            return reason
        image = self._image()
        return _reason(image, missed) if (missed := self._missed(image)) else None

    def _why_not_in_sync(self) -> str | None:
        """Wait once per start."""
        reason = self._readiness()
        if reason is not None or self._has_caught_up or self._is_full():
            return reason
        image = self._image()
        if (own := image.brokers.get(self._broker_id)) is not None and _is_set_aside(own):
            return None
        lagging = sum(
            partition.leader != NO_BROKER
            and self._broker_id not in partition.in_sync_replicas
            and self._broker_id in required_replicas(partition)
            for topic in image.topics.values()
            for partition in topic.partitions
        )
        if lagging:
            return f"The broker is not yet in sync for {counted(lagging, 'partition')}."
        self._has_caught_up = True
        return None

    def _has_elder(self, image: ClusterImage) -> bool:
        own = image.brokers.get(self._broker_id)
        return own is not None and any(
            each.broker_epoch < own.broker_epoch and not (each.fenced or _is_set_aside(each))
            for each in image.brokers.values()
        )

    def _missed(self, image: ClusterImage) -> Mapping[int, int]:
        """Return the number of partitions that miss each broker."""
        if self._counted is not None and self._counted[0] is image:
            return self._counted[1]
        full = {key for key, each in image.brokers.items() if each.shutting_down}
        missed: Counter[int] = Counter()
        for topic in image.topics.values():
            partitions = list(filter(is_under_replicated, topic.partitions))
            minimum = self._min_insync_replicas(topic) if partitions else 0
            for each in partitions:
                in_sync = each.in_sync_replicas
                if len(in_sync) <= each.min_insync_needed(minimum):
                    lagging = {*lagging_replicas(required_replicas(each), in_sync)}
                    missed.update(lagging if full.isdisjoint(in_sync) else lagging - full)
        self._counted = image, missed
        return missed


def _is_set_aside(broker: BrokerImage) -> bool:
    return broker.demotion is not None or (broker.shutting_down and not broker.fenced)


def _reason(image: ClusterImage, missed: Mapping[int, int]) -> str:
    broker_id = max(sorted(missed), key=missed.__getitem__)
    count = missed[broker_id]
    return (
        f"Broker {broker_id} ({_state(image.brokers.get(BrokerId(broker_id)))}) is out of sync for "
        f"{counted(count, 'partition')} that {plural(count, 'has', 'have')} no in-sync replica to "
        "spare. Until it is back, restarting any other broker can stop writes."
    )


def _state(broker: BrokerImage | None) -> str:
    if broker is None or broker.fenced:
        return "not serving"
    if broker.shutting_down:
        return "stopping, or its disk is full"
    if broker.demotion is None:
        return "catching up"
    cause = broker.demotion.cause
    if cause is DemotionCause.OPERATOR:
        return "demoted by an operator"
    return f"demoted because of its {cause.label}"
