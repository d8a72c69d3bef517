"""The brokers' own HTTP/2 connections for ``Follow``, on links of the simulated network.

Only the socket is replaced. So framing, pings, and the order in which callbacks send and commit a
round are those of production.
"""

import asyncio
from collections.abc import Callable, Coroutine, Iterable
from typing import NoReturn

from ottla.cluster.rpc.follow.connection import Connection
from ottla.cluster.rpc.follow.dialing import CallToLeader, LeaderDialer
from ottla.cluster.rpc.follow.port import ReplicationPort, follower_connection
from ottla.common.config.addresses import Address
from ottla.common.runtime.files import Buffer
from simulation.machines.network import LinkEnd, Network
from simulation.machines.process import Process
from simulation.machines.rpc import FOLLOW, PORT, Sent


class _LinkTransport(asyncio.Transport):
    """Carries the bytes of a connection. Like a socket's, they are received by the event loop."""

    def __init__(self, end: LinkEnd, connection: Connection) -> None:
        super().__init__()
        self._end = end
        self._connection = connection
        self._loop = asyncio.get_running_loop()
        self._is_closing = False
        end.on_message = self._arrived
        end.on_end = self._ended
        # Later, because a link's first message from the listener only says that it is accepted.
        self._loop.call_soon(connection.connection_made, self)

    def write(self, data: Buffer) -> None:
        self._end.send(Sent(0, bytes(data)))

    def writelines(self, list_of_data: Iterable[Buffer]) -> None:
        self.write(b"".join(list_of_data))

    def is_closing(self) -> bool:
        return self._is_closing

    def abort(self) -> None:
        self._end.close()
        self._ended()

    def _arrived(self, sent: object) -> None:
        assert isinstance(sent, Sent), sent
        self._loop.call_soon(self._connection.data_received, sent.message)

    def _ended(self) -> None:
        if not self._is_closing:
            self._is_closing = True
            self._loop.call_soon(self._connection.connection_lost, None)


class SimulatedDialer(LeaderDialer):
    """Calls the leaders of one broker."""

    def __init__(self, network: Network, process: Process) -> None:
        super().__init__()
        self._network = network
        self._process = process

    async def _connect(
        self, address: Address, call: CallToLeader, accepted: Callable[[], None]
    ) -> None:
        connected: asyncio.Future[bool] = asyncio.get_running_loop().create_future()

        def opened(end: LinkEnd) -> None:
            if connected.cancelled():
                end.close()
            else:
                _LinkTransport(end, call)
                connected.set_result(True)

        self._network.dial(
            self._process,
            address.port - PORT,
            service=FOLLOW,
            hello=None,
            opened=opened,
            failed=lambda: None if connected.cancelled() else connected.set_result(False),
        )
        if not await connected:
            raise ConnectionRefusedError(f"{address} does not accept connections")
        accepted()


class SimulatedPort(ReplicationPort):
    """Serves the followers of one broker."""

    @staticmethod
    def incident(method: str, error: Exception) -> NoReturn:
        """Fail the seed, because the error is a bug or a violated invariant."""
        del method
        raise error

    def accept(self, end: LinkEnd) -> Coroutine[object, object, None]:
        """Take the link of a follower, and return the work of serving it."""
        connection = follower_connection()
        _LinkTransport(end, connection)
        return self._serve_link(connection, end.peer.process.name)

    async def _serve_link(self, connection: Connection, host: str) -> None:
        try:
            await self.serve(connection, host=host, authentication={})
        finally:
            connection.cancel()
