"""Sends clients to other brokers while this one's metadata would keep them here in vain.

That is so while the metadata is stale (:mod:`ottla.controller.staleness`), and while the disk is
stalled (:mod:`ottla.cluster.quorum.controller.stall_handoff`), which also suspends all other
requests.

* Writes fail with a retriable error, unless the partition has no other in-sync replica.
* Calls that depend on the current leaders end (:mod:`ottla.broker.grpc.calls`).
* Kafka clients are disconnected. No error would do: librdkafka and Java request metadata from a
  broker that they are connected to, and connect to another only when there is none.

If staleness is only presumed, this broker may be the last one. It then accepts Kafka clients again,
but responds late, so that any other broker is faster. Some clients wait for it anyway, and learn
outdated leaders. So it disconnects them again, at growing intervals.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from ottla.broker.control_wiring import ControlParts
from ottla.broker.grpc.calls import Calls
from ottla.broker.kafka.network.server import KafkaServer
from ottla.cluster.quorum.controller.stale_watch import StaleWatch
from ottla.cluster.replicas.partitions.shared import Waiters
from ottla.cluster.rpc.probes import get_standing
from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.controller.staleness import NoResponse, Staleness, Standing
from ottla.model.errors import DiskStalledError, StaleMetadataError
from ottla.model.ids import BrokerId

DISCONNECT_FIRST_INTERVAL_MS: Final = 2_000
DISCONNECT_INTERVAL_MAX_MS: Final = 12_000
"""librdkafka's reconnect backoff doubles unless a connection has lasted for ten seconds."""


class Dismissal:
    """Of one broker. Used on the event loop."""

    def __init__(
        self,
        calls: Calls,
        kafka: KafkaServer,
        waiters: Waiters,
        tasks: TaskSupervisor,
        *,
        changed: Callable[[], None],
    ) -> None:
        """``changed`` is called when the broker's health may have changed."""
        self._calls = calls
        self._gate = calls.gate
        self._kafka = kafka
        self._waiters = waiters
        self._tasks = tasks
        self._changed = changed
        self._is_stalled = False
        self._next: asyncio.TimerHandle | None = None

    def suspend(self, stall: DiskStalledError) -> None:
        """Serve nothing until :meth:`resume`."""
        self._is_stalled = True
        self._gate.suspend(str(stall))
        self._kafka.suspend()
        self._tasks.run("interrupting calls", self._calls.interrupt(str(stall)))
        self._waiters.reads.end_all_waits()

    def resume(self) -> None:
        """End the suspension."""
        self._is_stalled = False
        self._gate.resume()
        self._admit_kafka_clients()
        self._changed()

    def set_staleness(self, staleness: Staleness | None) -> None:
        """Follow a new verdict about the metadata."""
        self.close()
        self._calls.staleness = staleness
        self._waiters.commits.stale_reason = None if staleness is None else staleness.reason
        if staleness is None:
            self._admit_kafka_clients()
        else:
            self._dismiss(staleness, DISCONNECT_FIRST_INTERVAL_MS)
            self._waiters.fail_writers(StaleMetadataError.because(staleness.reason))
        self._changed()

    def close(self) -> None:
        """Disconnect no more clients."""
        if self._next is not None:
            self._next.cancel()

    def _dismiss(self, staleness: Staleness, interval_ms: int) -> None:
        self._kafka.suspend()
        self._admit_kafka_clients()
        self._calls.interrupt_routed(staleness.reason)
        if not staleness.is_known:
            next_ms = min(2 * interval_ms, DISCONNECT_INTERVAL_MAX_MS)
            loop = asyncio.get_running_loop()
            self._next = loop.call_later(interval_ms / 1000, self._dismiss, staleness, next_ms)

    def _admit_kafka_clients(self) -> None:
        if not (self._is_stalled or self._calls.is_known_stale):
            self._kafka.resume()


async def watch_metadata(control: ControlParts, config: BrokerConfig, dismissal: Dismissal) -> None:
    """Dismiss clients whenever the metadata is stale, until cancelled."""

    async def ask(peer: BrokerId) -> Standing | NoResponse:
        address = control.links.address_of(peer)
        if address is None:
            return NoResponse.SILENT
        # On the quorum's connections no records are ahead of the request.
        return await get_standing(control.quorum_channels, address, control.broker_id)

    watch = StaleWatch(
        broker_id=control.broker_id,
        metadata=control.metadata,
        lease=control.lease,
        voters=lambda: control.voters.ids,
        ask=ask,
        changed=dismissal.set_staleness,
        session_timeout_ms=config.replication.session_timeout_ms,
    )
    try:
        await watch.run()
    finally:
        dismissal.close()
