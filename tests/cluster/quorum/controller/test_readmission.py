"""The controller readmits voters whose directories are copies, and no others."""

import asyncio

from ottla.cluster.quorum.controller.readmission import Readmission
from ottla.cluster.quorum.raft.handshake import RejectedVoter
from ottla.model.errors import NotControllerError

COPY = RejectedVoter(b"c" * 16, "a copy", is_copy=True)
EMPTY = RejectedVoter(b"e" * 16, "empty")


class Links:
    """Voters keep asking for links."""

    def __init__(self) -> None:
        self.refused = {1: COPY, 2: EMPTY}

    async def wait_copy_refused(self) -> None:
        await asyncio.sleep(0)


class Controller:
    """Becomes the controller after a while."""

    def __init__(self) -> None:
        self.refusals = 2
        self.readmitted = asyncio.Queue()

    async def submit(self, request, *, timeout_ms: int) -> None:
        if self.refusals:
            self.refusals -= 1
            raise NotControllerError("not yet")
        self.readmitted.put_nowait((request.broker_id, request.directory_id))


async def test_voter_with_a_copy_is_readmitted_as_soon_as_there_is_a_controller() -> None:
    controller = Controller()
    task = asyncio.create_task(Readmission(controller, Links()).run())

    readmitted = [await controller.readmitted.get() for _ in range(3)]
    task.cancel()

    assert set(readmitted) == {(1, COPY.directory_id)}
