"""Lists and changes single jobs: a share group's unfinished records, and scheduled records."""

from collections.abc import Sequence
from typing import Protocol

from ottla.model.ids import TopicPartition
from ottla.model.jobs import (
    DeliveryState,
    JobAction,
    JobRange,
    MinuteCounts,
    ScheduledChange,
    ScheduledPage,
)


class JobsService(Protocol):
    """``share_groups.proto`` documents each method, under the name of its call."""

    async def list_jobs(
        self, group_id: str, partition: TopicPartition, state: DeliveryState, first: int, limit: int
    ) -> list[JobRange]:
        """Return at most ``limit`` ranges from the offset ``first`` on."""

    async def change_jobs(
        self,
        group_id: str,
        partition: TopicPartition,
        action: JobAction,
        offsets: Sequence[int],
        end_offset: int | None = None,
    ) -> int:
        """Return the number of changed records, once the change is replicated."""

    async def history(self, group_id: str, topic: str) -> Sequence[MinuteCounts]:
        """Return the minutes in which attempts ended on this broker."""

    async def list_scheduled(
        self,
        topic: str,
        cursor: bytes,
        limit: int,
        ids: Sequence[bytes] = (),
        before_offset: int = 0,
    ) -> ScheduledPage:
        """Return pending records by due time; with a ``limit`` of 0, only their number."""

    async def change_scheduled(
        self, topic: str, action: JobAction, ids: Sequence[bytes], before_offset: int
    ) -> ScheduledChange:
        """Change records that are not yet due, and wait until that is replicated."""

    def schedule_leader(self) -> int:
        """Return the broker that has the scheduled records; -1 if there is none."""
