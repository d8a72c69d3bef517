"""A broker that coordinates groups, which commit offsets in transactions."""

from ottla.cluster.api.transactions import Outcome, TransactionMarker
from ottla.cluster.coordination.transactions.transaction_markers import (
    BrokerTransactionMarkersService,
)
from ottla.cluster.coordination.transactions.transaction_verification import TransactionVerifier
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.coordinator.requests import (
    CommittedOffset,
    CommittingTransaction,
    DeleteGroup,
    FetchOffsets,
    OffsetToCommit,
)
from ottla.coordinator.shard import GroupShard
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS
from ottla.model.transactions import ProducerIdentity
from tests.cluster.compactions import compactor_of
from tests.cluster.coordination.coordinator.group_world import WEB, GroupWorld, commit
from tests.cluster.coordination.transactions.transactional_world import Coordinator, producer
from tests.cluster.world import ME, OTHER

OFFSETS = TopicPartition(CONSUMER_OFFSETS, 0)


class TransactionalGroups(GroupWorld):
    """With the machine that brokers have."""

    def __init__(self, *, log_records_min: int = 100_000) -> None:
        self.coordinator = Coordinator()
        verifier = TransactionVerifier(self.coordinator)
        super().__init__(
            log_records_min=log_records_min,
            new_machine=lambda: GroupShard(
                GroupSettings(), new_member_id=lambda prefix: f"{prefix}-1"
            ),
            verifier=verifier,
        )
        self.markers = BrokerTransactionMarkersService(
            self.replicas,
            image=lambda: self.metadata.image,
            groups=self.shards,
            verifier=verifier,
            commits=self.waiters.commits,
            clock=self.clock,
        )

    async def start(self) -> None:
        await super().start()
        await self.create_offsets_topic(
            cleanup_policy="compact", segment_ms="1000", min_cleanable_dirty_ratio="0"
        )
        await self.led()

    async def commit_in_transaction(
        self,
        offset: int,
        *,
        by: ProducerIdentity | None = None,
        group_id: str = "group",
        where: TopicPartition = WEB,
    ) -> None:
        """Commit as a producer does for a consumer; raises why that is refused."""
        request = commit(offset, group_id=group_id)
        (outcome,) = await self.groups.submit(
            type(request)(
                group_id=group_id,
                offsets=[OffsetToCommit(topic_partition=where, offset=Offset(offset))],
                transaction=CommittingTransaction("payments", by or producer(), adds_group=True),
            )
        )
        if outcome is not None:
            raise outcome

    async def end(self, *, by: ProducerIdentity | None = None, commit: bool = True) -> Outcome:
        """Write the marker of a transaction into the log of the groups."""
        marker = TransactionMarker(by or producer(), 3, commit, [OFFSETS])
        ((outcome,),) = await self.markers.write_markers([marker])
        return outcome

    async def stable(self, *, group_id: str = "group") -> int | type[OttlaError]:
        """Return the committed offset, or why it is not certain yet."""
        request = FetchOffsets(group_id=group_id, partitions=[WEB], require_stable=True)
        found: CommittedOffset
        (found,) = await self.groups.submit(request)
        return found.offset if found.error is None else type(found.error)

    async def delete_group(self, group_id: str = "group") -> None:
        await self.groups.submit(DeleteGroup(group_id=group_id))

    async def lead_again(self) -> None:
        """Let another broker lead for a moment, so that the log is read again."""
        await self.change_partition(CONSUMER_OFFSETS, 0, leader=OTHER, replicas=(ME, OTHER))
        await self.change_partition(CONSUMER_OFFSETS, 0, leader=ME)
        await self.led()

    async def compact(self) -> None:
        """Close the open segment, and compact the log."""
        self.clock.passed_ms += 2_000
        await self.commit(0, group_id="in the next segment")
        await compactor_of(self).run_due()
