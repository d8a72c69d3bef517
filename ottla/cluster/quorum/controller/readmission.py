"""Readmits voters whose data directories are copies.

Such a voter may have lost votes and acknowledged entries, so its peers reject it
(:mod:`ottla.cluster.quorum.raft.handshake`). The controller that they elect without it readmits it
with its current directory; :mod:`ottla.controller.cluster` explains why that is safe. A voter that
lost its directory is different: an operator must confirm that the directory is permanently gone.
"""

from typing import Final

from ottla.cluster.quorum.controller.driver import ControllerDriver
from ottla.cluster.quorum.raft.links import QuorumLinks
from ottla.common.runtime.logging import Event, emit
from ottla.controller.requests import ReadmitVoter
from ottla.model.errors import OttlaError
from ottla.model.ids import BrokerId

VOTER_READMITTED: Final = Event("quorum.voter_readmitted")

READMIT_TIMEOUT_MS: Final = 5_000


class Readmission:
    """Runs on every broker; only the controller's requests are served."""

    def __init__(self, controller: ControllerDriver, links: QuorumLinks) -> None:
        """Readmit by ``controller``, which refuses unless this broker is the controller."""
        self._controller = controller
        self._links = links

    async def run(self) -> None:
        """Readmit the voters that are refused because of copies, until cancelled."""
        while True:
            await self._links.wait_copy_refused()
            for broker_id, refused in list(self._links.refused.items()):
                if refused.is_copy:
                    await self._readmit(broker_id, refused.directory_id)

    async def _readmit(self, broker_id: BrokerId, directory_id: bytes) -> None:
        request = ReadmitVoter(broker_id=broker_id, directory_id=directory_id)
        try:
            await self._controller.submit(request, timeout_ms=READMIT_TIMEOUT_MS)
        except OttlaError:
            return  # another broker is the controller, or there is none yet; the voter tries again
        emit(VOTER_READMITTED, broker_id=broker_id, directory_id=directory_id.hex())
