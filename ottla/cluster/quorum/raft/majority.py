"""Whether this broker can reach a majority of the voters.

A stopping broker first transfers its leaderships. Without a majority that cannot be committed, so
waiting is pointless. This happens whenever a whole cluster is stopped at once.
"""

import asyncio
from typing import Final

from ottla.cluster.quorum.raft.links import QuorumLinks
from ottla.common.runtime.waiting import wait_for_event
from ottla.model.ids import BrokerId

LOST_CONFIRMED_MS: Final = 300
"""A link that breaks and is made again takes less."""


class Majority:
    """Watches the links with the voters. Used on one event loop."""

    def __init__(self, *, broker_id: BrokerId, links: QuorumLinks) -> None:
        """Watch ``links`` from now on."""
        self._broker_id = broker_id
        self._links = links
        self._changed = asyncio.Event()
        links.subscribe(self._links_changed)

    @property
    def is_reached(self) -> bool:
        """Whether this broker and the voters it is linked with are a majority."""
        voters = self._links.voters
        reached = voters & (self._links.present | {self._broker_id})
        if self._broker_id not in voters:
            # Whether the voters reach each other is not ours to see.
            return bool(reached)
        return 2 * len(reached) > len(voters)

    async def wait_lost(self) -> None:
        """Wait until no majority has been reached for a moment."""
        while True:
            self._changed.clear()
            if self.is_reached:
                await self._changed.wait()
                continue
            if not await wait_for_event(self._changed, LOST_CONFIRMED_MS):
                return

    def _links_changed(self, present: frozenset[BrokerId]) -> None:
        del present
        self._changed.set()
