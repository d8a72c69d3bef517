"""One ``TrackConnection`` call: reports its start and its end to the group's coordinator.

gRPC cancels a call whose connection has closed. The call sends nothing before its end, not even
headers, because only then does a client's gRPC library repeat it on a new connection.
"""

import asyncio
from contextlib import suppress
from itertools import count
from typing import Final

from ottla.cluster.api.gate import StreamEnd
from ottla.cluster.api.services import GroupsService
from ottla.coordinator.requests import ConnectionClosed, ConnectionOpened
from ottla.model.errors import OttlaError
from ottla.model.limits import TRACKED_CALL_MS

_call_ids: Final = count()


async def track_connection(
    groups: GroupsService, group_id: str, member_id: str, end: StreamEnd
) -> None:
    """Wait until the call is to be repeated; raise if the broker stops serving it."""
    call_id = next(_call_ids)
    is_cancelled = False
    await groups.submit(ConnectionOpened(group_id=group_id, member_id=member_id, call_id=call_id))
    try:
        with suppress(TimeoutError):
            async with asyncio.timeout(TRACKED_CALL_MS / 1000):
                await end.wait_closing()
            raise end.refusal()
    except asyncio.CancelledError:
        is_cancelled = True
        raise
    finally:
        closed = ConnectionClosed(
            group_id=group_id, member_id=member_id, call_id=call_id, by_broker=not is_cancelled
        )
        with suppress(OttlaError):  # the coordinator has moved, so the member has its session
            await groups.submit(closed)
