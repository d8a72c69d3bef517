"""Takes the broker out of its cluster while its disk is stalled.

A broker with a full disk asks the controller to move its leaderships. A broker with a stalled disk
cannot rely on that: its metadata log is on the same disk, so it may never learn who the controller
is, or that others lead by now. It therefore behaves like a broker that has died:

* It ends its session. The controller fences it, which moves its leaderships, and with them its
  groups and transactions, and removes it from the in-sync sets. If it is the controller itself and
  cannot write that decision, the other voters elect a controller that can.
* It turns clients away, because its metadata would send them back to itself.

When the disk responds, the broker opens a session again and is unfenced like any other. It was
demoted in the first seconds of the stall, so it leads again only after its probation
(:mod:`ottla.controller.degradation`).
"""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine

from ottla.cluster.quorum.disk_state import DiskState
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.model.errors import DiskStalledError


class StallHandoff:
    """Runs the broker's session whenever its disk responds. Used on one event loop."""

    def __init__(
        self,
        directory: DiskState,
        *,
        session: Callable[[], Coroutine[object, object, None]],
        suspend: Callable[[DiskStalledError], None],
        resume: Callable[[], None],
        wait_needed: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """``session`` sends heartbeats until cancelled; ``suspend`` turns clients away.

        ``wait_needed`` returns once another broker could take over.
        """
        self._wait_needed = wait_needed
        self._directory = directory
        self._session = session
        self._suspend = suspend
        self._resume = resume

    async def run(self) -> None:
        """Leave and rejoin the cluster, until cancelled; raises what the session raises."""
        while True:
            self._suspend(await self._keep_session_until_stalled())
            await self._directory.wait_responsive()
            self._resume()

    async def _keep_session_until_stalled(self) -> DiskStalledError:
        session = may_go_unretrieved(asyncio.ensure_future(self._session()))
        stalled = asyncio.ensure_future(self._wait_stalled())
        try:
            await asyncio.wait((session, stalled), return_when=asyncio.FIRST_COMPLETED)
            if session.done():
                session.result()
            return stalled.result()
        finally:
            session.cancel()
            stalled.cancel()

    async def _wait_stalled(self) -> DiskStalledError:
        if self._wait_needed is not None:
            await self._wait_needed()
        return await self._directory.wait_stalled()
