"""Rejects the writes that a partition could not commit, because its followers' disks are full.

A leader with free space would otherwise accept records until its full followers had used up their
reserves. They could then never reach the end of its log, and no transaction marker would be
committed. So each follower reports which uses its disk rejects, and the leader rejects the same
ones wherever too few other replicas are in sync.
"""

from ottla.cluster.replicas.partitions.data_directory import Use
from ottla.model.errors import DiskFullError
from ottla.model.ids import BrokerId, TopicPartition
from ottla.replication.leader import PartitionLeader


class FullFollowers:
    """The brokers that follow this one, and whose disks are full."""

    def __init__(self) -> None:
        self.rejected_uses: dict[BrokerId, int] = {}
        """See :attr:`DataDirectory.rejected_uses`; empty while all have space."""

    def report(self, broker_id: BrokerId, rejected_uses: int) -> None:
        """Record a follower's report; 0 if it has space, or is gone."""
        if rejected_uses:
            self.rejected_uses[broker_id] = rejected_uses
        else:
            self.rejected_uses.pop(broker_id, None)

    def check(self, name: TopicPartition, leader: PartitionLeader, use: Use) -> None:
        """Raise :exc:`DiskFullError` if a write needs a replica that has no space for it."""
        full = {broker for broker, rejected in self.rejected_uses.items() if use < rejected}
        if needed := leader.needed_among(full):
            raise DiskFullError(
                f"the disk of broker {min(needed)} is full, and {name} has too few other in-sync "
                "replicas (min.insync.replicas); free some space there"
            )
