"""This broker's membership in the cluster: registration, fencing and leaving.

::

    (start) ──register()──► registered, fenced ──unfence()──► serving ──leave()──► leaving
                                                               ▲   │
                                              asks to be       └───┘ fenced, because
                                              unfenced again         it was silent

    serving ──leave(stops=False)──► serving as a follower ──lead_again()──► serving

A broker that hangs or is paused may be fenced without knowing it, and learns that from the
responses to its heartbeats. It then catches up with the metadata log to the controller's position,
so that it knows the current leaders, and asks to be unfenced. A broker without a session gets no
such response, and does not ask. One that is fenced repeatedly is demoted
(:mod:`ottla.controller.degradation`).
"""

import asyncio
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.broker_sessions import SessionAnswer
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.controller.requests import BeginShutdown, RegisterBroker, UnfenceBroker
from ottla.model.errors import OttlaError, RetriableError, StaleBrokerEpochError
from ottla.model.ids import (
    NO_BROKER_EPOCH,
    NO_METADATA,
    BrokerEpoch,
    BrokerId,
    MetadataOffset,
)
from ottla.model.image import ClusterImage, PartitionImage
from ottla.model.replacing import replace

FENCED = Event("broker.fenced", Severity.WARNING)
UNFENCED_AGAIN = Event("broker.unfenced")
LEADERSHIP_TRANSFERRED = Event("broker.leadership_transferred")
LEADERSHIP_NOT_TRANSFERRED = Event("broker.leadership_not_transferred", Severity.WARNING)

NOT_REPORTED = Event("broker.certificates_not_reported", Severity.WARNING)

UNFENCE_TIMEOUT_MS: Final = 5_000
"""For one attempt to come back; the next answer in the session begins another."""

SHUTDOWN_NOTICE_TIMEOUT_MS: Final = 500
"""To notify the controller that a broker stops which leads nothing. The end of its session says the
same, a moment later."""

REPORT_TIMEOUT_MS: Final = 30_000
"""For what is good to know. Elections take a second."""


class Membership:
    """Registers this broker and keeps it serving. Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        controller: ControllerClient,
        applied: MetadataCache,
        metadata: MetadataCache,
    ) -> None:
        """Wire it; ``applied`` is ahead of ``metadata``, for which partitions have their roles."""
        self._broker_id = broker_id
        self._applied = applied
        self._controller = controller
        self._metadata = metadata
        self._registration: RegisterBroker | None = None
        self._broker_epoch: BrokerEpoch | None = None
        self._registered_at = NO_METADATA
        self._is_to_serve = False
        self._fenced_at: MetadataOffset = NO_METADATA
        self._fenced = asyncio.Event()

    @property
    def broker_epoch(self) -> BrokerEpoch:
        """The epoch of this registration, once it is made."""
        assert self._broker_epoch is not None, "not registered"
        return self._broker_epoch

    async def register(self, request: RegisterBroker, *, timeout_ms: int) -> BrokerEpoch:
        """Register this broker, fenced; by then the registration is applied here.

        Before, what is applied may be anything that was once so: the journal does not know how much
        of it is committed. So a broker that starts gives no partition a role before it is
        registered: it could take the logs of topics that it does not know yet for those of deleted
        ones.

        Raises what :meth:`ControllerClient.serve` raises; a :exc:`RetriableError` is worth another
        try, with the same incarnation id.
        """
        assert request.broker_id == self._broker_id, request
        deadline = Deadline(timeout_ms)
        while True:
            request = replace(request, replaces_epoch=self._epoch_in(self._applied.image))
            try:
                served = await self._controller.serve(request, timeout_ms=deadline.left_ms)
                break
            except StaleBrokerEpochError:
                await self._wait_for_epoch_other_than(request.replaces_epoch, deadline)
        await self._applied.wait_for(
            lambda image: image.metadata_offset >= served.metadata_offset,
            timeout_ms=deadline.left_ms,
            what="this broker to apply its registration, which was committed",
        )
        self._registration = request
        self._broker_epoch, self._registered_at = served
        return self._broker_epoch

    def _epoch_in(self, image: ClusterImage) -> BrokerEpoch:
        known = image.brokers.get(self._broker_id)
        return NO_BROKER_EPOCH if known is None else known.broker_epoch

    async def _wait_for_epoch_other_than(
        self, epoch: BrokerEpoch | None, deadline: Deadline
    ) -> None:
        await self._applied.wait_for(
            lambda image: self._epoch_in(image) != epoch,
            timeout_ms=deadline.left_ms,
            what="this broker to apply its previous registration",
        )

    async def unfence(self, *, timeout_ms: int) -> None:
        """Ask that this broker leads, is in sync and gets clients from now on.

        It has a session by then. Waits until partitions have their roles as of the registration.
        """
        deadline = Deadline(timeout_ms)
        await self._metadata.wait_for(
            lambda image: image.metadata_offset >= self._registered_at,
            timeout_ms=timeout_ms,
            what="this broker to apply the metadata log up to its registration",
        )
        await self._unfence(timeout_ms=deadline.left_ms)
        self._is_to_serve = True

    async def leave(self, *, timeout_ms: int, stops: bool = True) -> bool:
        """Have others lead what this broker leads; return whether that was done in time.

        Waits for partitions that another replica will soon be able to lead, and for nothing else;
        only briefly for a controller if there is no broker that could take over, as when all of
        them stop. Raises nothing: a broker may stop without this, and the others notice.

        A broker that does not stop is to serve on as a follower, until :meth:`lead_again`.
        """
        if stops:
            self._is_to_serve = False
        if self._broker_epoch is None:
            return True
        if not self._waits_for_others(self._metadata.image):
            timeout_ms = min(timeout_ms, SHUTDOWN_NOTICE_TIMEOUT_MS)
        deadline = Deadline(timeout_ms)
        request = BeginShutdown(broker_id=self._broker_id, broker_epoch=self._broker_epoch)
        try:
            while await self._controller.submit(request, timeout_ms=deadline.left_ms):
                image = await self._metadata.wait_for(
                    self._is_worth_asking_again,
                    timeout_ms=deadline.left_ms,
                    what="another broker to become eligible to lead this broker's partitions",
                )
                if not self._waits_for_others(image):
                    break
        except OttlaError as error:
            emit(
                LEADERSHIP_NOT_TRANSFERRED,
                led=len(self._led(self._metadata.image)),
                reason=str(error),
            )
            return False
        led = len(self._led(self._metadata.image))
        emit(LEADERSHIP_TRANSFERRED, partitions_still_led=led)
        return led == 0

    async def lead_again(self, *, timeout_ms: int) -> None:
        """Take back that this broker leaves; raises what :meth:`ControllerClient.submit` does."""
        if self._is_to_serve:
            await self._unfence(timeout_ms=timeout_ms)

    # --- Staying ---

    async def report_certificates(self, ends_ms: int) -> None:
        """Note in the metadata log when this broker's certificates end, since they were renewed.

        Raises nothing: without a controller, the next start says so.
        """
        if self._registration is None:
            return
        self._registration = replace(self._registration, certificate_ends_at_ms=ends_ms)
        known = self._applied.image.brokers.get(self._broker_id)
        if known is None or known.broker_epoch != self._broker_epoch:
            return  # another process is this broker by now, and is not to be driven out
        try:
            await self._controller.serve(self._registration, timeout_ms=REPORT_TIMEOUT_MS)
        except OttlaError as error:
            emit(NOT_REPORTED, reason=str(error))

    def answered(self, answer: SessionAnswer) -> None:
        """Take an answer to a heartbeat."""
        if answer.fenced and self._is_to_serve:
            self._fenced_at = answer.metadata_offset
            self._fenced.set()

    async def run(self) -> None:
        """Have this broker unfenced whenever it was fenced though it runs, until cancelled.

        Raises :exc:`StaleBrokerEpochError` or :exc:`BrokerIdNotRegisteredError` if it cannot,
        because this process is not the broker any more.
        """
        while True:
            await self._fenced.wait()
            self._fenced.clear()
            try:
                await self._come_back()
            except RetriableError:
                # Without a controller there is no session either; the next one says it again.
                continue

    async def _come_back(self) -> None:
        await self._caught_up()
        if not self._is_fenced(self._metadata.image):
            return  # the answer had been given before we were unfenced
        emit(FENCED, metadata_offset=self._fenced_at)
        if self._is_to_serve:
            await self._unfence(timeout_ms=UNFENCE_TIMEOUT_MS)
            emit(UNFENCED_AGAIN)

    async def _caught_up(self) -> None:
        await self._metadata.wait_for(
            lambda image: image.metadata_offset >= self._fenced_at,
            timeout_ms=UNFENCE_TIMEOUT_MS,
            what="this broker to catch up with the metadata log",
        )

    async def _unfence(self, *, timeout_ms: int) -> None:
        await self._controller.submit(
            UnfenceBroker(broker_id=self._broker_id, broker_epoch=self.broker_epoch),
            timeout_ms=timeout_ms,
        )

    def _is_fenced(self, image: ClusterImage) -> bool:
        broker = image.brokers.get(self._broker_id)
        return broker is not None and broker.broker_epoch == self._broker_epoch and broker.fenced

    # --- Leaving ---

    def _led(self, image: ClusterImage) -> list[PartitionImage]:
        return [
            partition
            for topic in image.topics.values()
            for partition in topic.partitions
            if partition.leader == self._broker_id
        ]

    def _is_worth_asking_again(self, image: ClusterImage) -> bool:
        waiting = self._waits_for_others(image)
        in_sync = [any(map(self._stays, partition.in_sync_replicas)) for partition in waiting]
        return not waiting or any(in_sync)

    def _waits_for_others(self, image: ClusterImage) -> list[PartitionImage]:
        """Return what is led here and replicated by a broker that stays, in sync or not yet."""
        return [
            partition for partition in self._led(image) if any(map(self._stays, partition.replicas))
        ]

    def _stays(self, broker_id: BrokerId) -> bool:
        broker = self._metadata.image.brokers.get(broker_id)
        return (
            broker is not None
            and broker_id != self._broker_id
            and not broker.fenced
            and not broker.shutting_down
        )
