"""The probe ``/syncedz``: whether the next broker may be restarted after this one.

A broker is ready (``/readyz``) before its replicas have caught up. A rolling restart that went on
then would take a second replica out of the in-sync sets, and stop writes. So this probe also waits
until the broker is in sync, with four limits that keep an outage from failing it everywhere:

* It waits once per start. After it has passed, it is the same as ``/readyz``.
* A partition without a leader does not count, because no replica can catch up with it.
* A replica that a reassignment adds does not count, because writes do not depend on it yet.
* It does not wait while the disk is full, which a restart with a larger disk may have to end.

The image is never older than this start: a broker is ready only after it has applied its own
registration, which removes its previous process from the in-sync sets.
"""

from __future__ import annotations

from collections.abc import Callable

from ottla.model.ids import NO_BROKER, BrokerId
from ottla.model.image import ClusterImage
from ottla.model.replica_health import required_replicas
from ottla.model.wording import counted


class SyncProbe:
    """The probe of one broker process."""

    def __init__(
        self,
        broker_id: BrokerId,
        *,
        readiness: Callable[[], str | None],
        image: Callable[[], ClusterImage],
        is_full: Callable[[], bool],
    ) -> None:
        """``image`` is called only while ``readiness`` passes."""
        self._broker_id = broker_id
        self._readiness = readiness
        self._image = image
        self._is_full = is_full
        self._has_passed = False

    def __call__(self) -> str | None:
        """Return why the probe fails, or ``None``. It needs no login, so it names no topic."""
        reason = self._readiness()
        if reason is not None or self._has_passed or self._is_full():
            return reason
        lagging = sum(
            partition.leader != NO_BROKER
            and self._broker_id not in partition.in_sync_replicas
            and self._broker_id in required_replicas(partition)
            for topic in self._image().topics.values()
            for partition in topic.partitions
        )
        if lagging:
            return f"The broker is not yet in sync for {counted(lagging, 'partition')}."
        self._has_passed = True
        return None
