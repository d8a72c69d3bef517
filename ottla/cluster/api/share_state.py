"""The interface through which a partition's leader reaches the stored state of share groups."""

from collections.abc import Sequence
from typing import Protocol

from ottla.model.errors import Result
from ottla.model.share_state import ShareState, ShareStateRead, ShareStateWrite


class ShareStateStore(Protocol):
    """Reads and writes state at a group's coordinator, on whichever broker that is.

    Both methods retry for a bounded time and never raise an ``OttlaError``: a failure of the whole
    call is the result of each partition. Results come in the order asked. They may be:

    * ``FencedLeaderEpochError``: a later leader has read the state. Drop the partition.
    * ``FencedStateEpochError`` (writes): the state was reset or deleted. Drop it, and read again.
    * ``GroupIdNotFoundError``: there is no such share group. A heartbeat creates it.
    * ``UnknownTopicIdError``, ``UnknownTopicOrPartitionError``: the coordinator does not know the
      partition, not yet or no longer.
    * Any retriable error: the coordinator is unavailable. A write may or may not be stored; repeat
      it, or include its changes in a write with a higher sequence.
    """

    async def read(
        self, group_id: str, partitions: Sequence[ShareStateRead]
    ) -> list[Result[ShareState]]:
        """Return the committed state, after durably fencing earlier leaders.

        Each read changes the state epoch, so it also fences earlier writes of the same leader
        epoch that are still in flight, and ``sequence`` may start again at 0. Therefore, do not
        read a partition while its state is in use.
        """

    async def write(
        self, group_id: str, partitions: Sequence[ShareStateWrite]
    ) -> list[Result[None]]:
        """Store changes with one append, and return after its commit.

        A write whose sequence is not higher than the last one changes nothing, and succeeds. An
        empty write (no ranges, same start offset and total) checks the epochs without an append.
        """
