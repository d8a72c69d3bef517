"""Finds and calls the current coordinator of a group or a transactional id.

Any broker can name the coordinator, which is cached until it rejects a request or is unreachable.
Every coordinator request is safe to retry, so this module need not know what a request means.
"""

import asyncio
import math
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import TYPE_CHECKING

from ottla.client.addresses import Address
from ottla.client.clock import loop_time_ms
from ottla.client.connections import BrokerConnection, Connections
from ottla.client.errors import WrongClusterError
from ottla.client.metadata import MetadataCache
from ottla.client.routing import call_any_broker
from ottla.client.rpc import call
from ottla.client.settings import ConnectionSettings
from ottla.model.errors import (
    CoordinatorLoadInProgressError,
    MetadataError,
    OttlaError,
    RequestTimedOutError,
)
from ottla.v1 import groups_pb2, transactions_pb2

if TYPE_CHECKING:
    import grpc


type Method[Request, Response] = Callable[
    [BrokerConnection], grpc.aio.UnaryUnaryMultiCallable[Request, Response]
]


class Coordinator(ABC):
    """A coordinator, as one client sees it."""

    def __init__(
        self, connections: Connections, metadata: MetadataCache, settings: ConnectionSettings
    ) -> None:
        self.settings = settings
        self.connections = connections
        self._metadata = metadata
        self.address: Address | None = None
        """``None``: it has to be looked up."""

    def now_ms(self) -> float:
        """Return the time for the deadlines of callers that retry."""
        return self.connections.now_ms()

    @abstractmethod
    async def _find(self) -> groups_pb2.FindCoordinatorResponse:
        """Ask brokers where it is."""

    async def call_once[Request, Response](
        self, method: Method[Request, Response], request: Request, *, timeout_ms: float
    ) -> Response:
        """Make one call, looking the coordinator up before if need be.

        Raises the :exc:`OttlaError` that the call ends with. If another broker may know better, it
        is looked up again the next time.
        """
        return await self._call_at(await self._locate(), method, request, timeout_ms)

    async def _locate(self) -> Address:
        if self.address is None:
            found = await self._find()
            self.address = Address(found.host, found.port)
        return self.address

    async def _call_at[Request, Response](
        self,
        address: Address,
        method: Method[Request, Response],
        request: Request,
        timeout_ms: float,
    ) -> Response:
        connection = self.connections.to(address)
        try:
            async with self._metadata.explaining(address):
                return await call(
                    method(connection), request, address=address, timeout_ms=timeout_ms
                )
        except MetadataError, RequestTimedOutError, WrongClusterError:
            if self.address == address:
                self.address = None
            raise

    async def call[Request, Response](
        self,
        method: Method[Request, Response],
        request: Request,
        *,
        timeout_ms: int | None = None,
        failed: Callable[[OttlaError], None] | None = None,
    ) -> Response:
        """Make a call, again and again if it fails in passing.

        It may take ``timeout_ms`` in all (``None``: ``request_timeout_ms``). One that hangs has a
        third of ``request_timeout_ms``, for another broker may coordinate by then. Time for which
        this process stood still, with its machine paused or busy, does not count: it could not
        take an answer. Raises the last error; ``failed`` gets that of each attempt.
        """
        backoff = self.connections.backoff()
        deadline_ms = loop_time_ms() + (
            self.settings.request_timeout_ms if timeout_ms is None else timeout_ms
        )
        while True:
            due_ms = math.inf
            try:
                left_ms = deadline_ms - loop_time_ms()
                patience_ms = min(left_ms, self.settings.request_timeout_ms / 3)
                address = await self._locate()
                due_ms = loop_time_ms() + patience_ms
                return await self._call_at(address, method, request, patience_ms)
            except OttlaError as error:
                if failed is not None:
                    failed(error)
                deadline_ms += max(0, loop_time_ms() - due_ms)
                if isinstance(error, CoordinatorLoadInProgressError):
                    backoff.succeeded()  # it is found and alive, and ready in a moment
                delay_ms = backoff.next_delay_ms()
                if not error.retriable or loop_time_ms() + delay_ms >= deadline_ms:
                    raise
            await asyncio.sleep(delay_ms / 1000)


class GroupCoordinator(Coordinator):
    """The coordinator of one group."""

    def __init__(
        self,
        group_id: str,
        connections: Connections,
        metadata: MetadataCache,
        settings: ConnectionSettings,
    ) -> None:
        super().__init__(connections, metadata, settings)
        self.group_id = group_id

    async def _find(self) -> groups_pb2.FindCoordinatorResponse:
        return await call_any_broker(
            self.connections,
            self._metadata,
            self.settings,
            lambda connection: connection.groups.FindCoordinator,
            groups_pb2.FindCoordinatorRequest(group_id=self.group_id),
        )


class TransactionCoordinator(Coordinator):
    """The coordinator of one transactional id."""

    def __init__(
        self,
        transactional_id: str,
        connections: Connections,
        metadata: MetadataCache,
        settings: ConnectionSettings,
    ) -> None:
        super().__init__(connections, metadata, settings)
        self.transactional_id = transactional_id

    async def _find(self) -> groups_pb2.FindCoordinatorResponse:
        return await call_any_broker(
            self.connections,
            self._metadata,
            self.settings,
            lambda connection: connection.transactions.FindCoordinator,
            transactions_pb2.FindTransactionCoordinatorRequest(
                transactional_id=self.transactional_id
            ),
        )
