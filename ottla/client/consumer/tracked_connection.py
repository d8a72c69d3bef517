"""Keeps a call open at the coordinator, whose end tells it that this process has ended.

The coordinator removes a member that has neither this call nor a heartbeat for a few seconds. Three
things keep that from happening to a live member:

* The call has its own connection, which the client never gives up for being silent or slow.
* grpcio itself repeats the call after a broken connection, even while Python is busy.
* Heartbeats are more frequent than the coordinator's wait.
"""

import asyncio
from typing import Final

from ottla.client.addresses import Address
from ottla.client.backoff import Backoff
from ottla.client.coordinators import GroupCoordinator
from ottla.client.rpc import call
from ottla.client.tasks import ClientTasks
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.errors import OttlaError, UnknownMemberIdError
from ottla.model.limits import RECONNECT_TIMEOUT_MS, TRACKED_CALL_MS
from ottla.v1.groups_pb2 import TrackConnectionRequest

HEARTBEAT_WAIT_MAX_MS: Final = RECONNECT_TIMEOUT_MS - 1_000
"""How long the coordinator may hold the heartbeat of a member with this call."""

CONNECT_WAIT_MS: Final = 1_000
"""How long new partitions wait for the connection; a program may crash at its first record."""

_RETRY_MS: Final = 250
_RETRY_MAX_MS: Final = 2_000


class TrackedConnection:
    """The call of one member."""

    def __init__(self, coordinator: GroupCoordinator, tasks: ClientTasks) -> None:
        self._coordinator = coordinator
        self._tasks = tasks
        self._address: Address | None = None
        self._calling: list[asyncio.Task[None]] = []
        """The current task is the last. The one that it replaces stays for one more heartbeat."""
        self._connected = asyncio.Event()

    def heartbeat_accepted(self, member_id: str, *, after_interruption: bool) -> None:
        """Call anew if the coordinator may lack the call: it is new, or the membership is."""
        while len(self._calling) > 1:
            self._calling.pop(0).cancel()
        address = self._coordinator.address
        if address is not None and (after_interruption or address != self._address):
            self._address, self._connected = address, asyncio.Event()
            calling = self._call_repeatedly(address, member_id, self._connected)
            self._calling.append(self._tasks.spawn(calling, name="ottla-consumer-connection"))

    async def wait_connected(self) -> None:
        """Wait until the call is on its way, if there is one."""
        if self._calling:
            await wait_for_event(self._connected, CONNECT_WAIT_MS)

    async def stop(self) -> None:
        """End the calls."""
        calling, self._calling = self._calling, []
        for task in calling:
            task.cancel()
        if calling:
            await asyncio.wait(calling)

    async def _call_repeatedly(
        self, address: Address, member_id: str, connected: asyncio.Event
    ) -> None:
        request = TrackConnectionRequest(group_id=self._coordinator.group_id, member_id=member_id)
        backoff = Backoff(_RETRY_MS, _RETRY_MAX_MS)
        while True:
            try:
                async with self._coordinator.connections.patient(address) as connection:
                    connected.set()
                    method = connection.groups.TrackConnection
                    await call(method, request, address=address, timeout_ms=2 * TRACKED_CALL_MS)
            except UnknownMemberIdError:
                return  # the member will rejoin
            except OttlaError:  # heartbeats report what is wrong
                await asyncio.sleep(backoff.next_delay_ms() / 1000)
            else:
                backoff.succeeded()
