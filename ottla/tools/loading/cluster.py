"""The loader's own connection to its cluster, by gRPC, as the worker's user."""

from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Final, Protocol

from ottla.client.admin.admin import Admin
from ottla.client.admin.external_copies import report_copy
from ottla.client.admin.session import session_of
from ottla.client.loop_thread import LoopThread
from ottla.client.offset_lookup import EndOfEpoch, OffsetLookup
from ottla.client.profile import load_profile
from ottla.model.errors import OttlaError, UnsupportedVersionError
from ottla.model.external_copies import ExternalCopy, PendingErasures
from ottla.model.ids import TopicPartition
from ottla.tools.loading.decoding import credentials
from ottla.tools.loading.messages import Brokers

_TIMEOUT_MS: Final = 3_000
"""Loading waits meanwhile."""


class Cluster(Protocol):
    """Methods raise :exc:`OttlaError`."""

    def locate(self, brokers: Brokers) -> None:
        """Use the brokers that the task has found."""

    def report(self, copy: ExternalCopy, *, cluster_id: str, first: int) -> PendingErasures:
        """See :func:`~ottla.client.admin.external_copies.report_copy`."""

    def epoch_end(self, partition: TopicPartition, epoch: int) -> int | None:
        """Return the offset at which a leader epoch has ended, if it has."""

    def close(self) -> None:
        """Disconnect."""


class GrpcCluster:
    """A :class:`Cluster`. ``kafka`` has the settings of the worker's Java client."""

    def __init__(self, kafka: Mapping[str, str]) -> None:
        self._kafka, self._brokers = kafka, Brokers()
        self._connected: tuple[LoopThread, Admin] | None = None

    def locate(self, brokers: Brokers) -> None:
        if brokers != self._brokers:
            self._brokers = brokers
            self.close()

    def report(self, copy: ExternalCopy, *, cluster_id: str, first: int) -> PendingErasures:
        return self._call(lambda it: report_copy(it, copy, cluster_id=cluster_id, first=first))

    def epoch_end(self, partition: TopicPartition, epoch: int) -> int | None:
        return self._call(lambda admin: _epoch_end(admin, partition, epoch))

    def close(self) -> None:
        connected, self._connected = self._connected, None
        if connected is not None:
            thread, admin = connected
            thread.call(admin.stop())
            thread.release()

    def _call[T](self, function: Callable[[Admin], Coroutine[Any, Any, T]]) -> T:
        try:
            if self._connected is None:
                admin = Admin(**self._options())
                self._connected = LoopThread.acquire(), admin
                self._connected[0].call(admin.start())
            return self._connected[0].call(function(self._connected[1]))
        except OttlaError:
            self.close()
            raise

    def _options(self) -> dict[str, Any]:
        """The worker's environment or profile has what Java's settings lack."""
        given = credentials(self._kafka)
        if "SSL" in self._kafka.get("security.protocol", "").upper():
            given["security_protocol"] = "SSL"
        options = load_profile(given=given).options()
        if not options.setdefault("bootstrap_servers", self._brokers.grpc_servers):
            raise UnsupportedVersionError(
                "the brokers state no gRPC address; upgrade them, or set OTTLA_BOOTSTRAP for the "
                "worker"
            )
        timeouts = dict.fromkeys(("request_timeout_ms", "connect_timeout_ms"), _TIMEOUT_MS)
        return options | timeouts | {"cluster_id": self._brokers.cluster_id or None}


async def _epoch_end(admin: Admin, partition: TopicPartition, epoch: int) -> int | None:
    session = session_of(admin)
    await session.metadata.topic(partition.topic, timeout_ms=_TIMEOUT_MS)
    await session.metadata.renew()
    if (leader := session.metadata.snapshot.leader_of(partition)) is None:
        raise session.metadata.snapshot.why_no_leader(partition)
    if leader.leader_epoch <= epoch:
        return None
    lookup = OffsetLookup(session.connections, session.metadata, session.settings)
    found = await lookup.find({partition: EndOfEpoch(epoch, leader.leader_epoch)})
    return found[partition].offset if found[partition].offset >= 0 else None
