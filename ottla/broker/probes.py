"""The results of a broker's health and readiness probes."""

import asyncio
from collections.abc import Callable, Collection

from ottla.broker.certificates import BrokerCertificates
from ottla.cluster.api.gate import Gate, GateState
from ottla.cluster.quorum.raft.majority import Majority
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.controller.staleness import Staleness
from ottla.model.ids import BrokerId


class Probes:
    """Derives health and readiness from the state of a broker's components."""

    def __init__(
        self,
        gate: Gate,
        directory: DataDirectory,
        certificates: BrokerCertificates,
        failed: asyncio.Future[BaseException],
        staleness: Callable[[], Staleness | None] = lambda: None,
    ) -> None:
        self._gate = gate
        self._directory = directory
        self._certificates = certificates
        self._failed = failed
        self._staleness = staleness
        self.majority: Majority | None = None
        """Set once the broker's components are built."""
        self.serving_peers: Callable[[], Collection[BrokerId]] = frozenset
        """Returns the other brokers that are neither fenced, stopping nor full; set then, too."""

    def health(self) -> str | None:
        """Return why the broker is unhealthy; ``None`` if it is healthy."""
        if self._failed.done():
            return f"The broker failed: {self._failed.result()}."
        if self._directory.failure is not None:
            return (
                f"{self._directory.path} has failed and rejects writes: {self._directory.failure}."
            )
        return None

    def readiness(self) -> str | None:
        """Return why the broker is not ready; ``None`` if it is ready."""
        # First, because a broker of a cluster cannot finish its start with an expired certificate.
        if useless := self._certificates.watch.why_useless():
            return useless
        if self._directory.stall is not None:
            return f"The broker rejects records: {self._directory.stall}."
        if self._gate.state is not GateState.SERVING:
            return f"The broker is {self._gate.state.value}."
        return self._why_others_serve_better() or self.health()

    def _why_others_serve_better(self) -> str | None:
        if self.majority is not None and not self.majority.is_reached:
            return (
                "The broker cannot reach a majority of the voters: writes fail, but existing "
                "records can be read."
            )
        if (staleness := self._staleness()) is not None:
            return f"The broker sends its clients to others: {staleness.reason}."
        if self.defers_to_peers:
            return f"{self._directory.path} temporarily rejects records: {self._directory.trouble}."
        return None

    @property
    def defers_to_peers(self) -> bool:
        """Whether the disk is full, and another broker has space.

        If none has, the broker is ready. Otherwise a load balancer would be left without an address
        for readers, and for the commands that free space.
        """
        return self._directory.is_full and bool(self.serving_peers())

    def restriction(self) -> str | None:
        """Return what a ready broker cannot do; ``None`` if it can do everything."""
        if self._directory.is_full:
            return f"producers are rejected: {self._directory.trouble}."
        return None
