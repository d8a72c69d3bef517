"""When compaction may remove a tombstone or a transaction marker, and what that means for replicas.

Both cancel or complete earlier records. A replica that has such a record and never gets its
tombstone serves a deleted value. One that never gets its marker keeps the transaction open, or
commits it with the producer's next one. Every replica compacts by itself and any may lead later,
so the delete horizon alone is not enough. Two rules close the gap.

**Retain.** The *replicated offset* is the lowest end that any replica, in sync or not, has
acknowledged to the leader, which sends it to the followers. Tombstones and markers are removed only
below it. The records that they supersede are removed regardless. The offset is kept in memory and
is 0 after a restart or an election, until every replica has reported.

**Rebuild.** A replica can lose what it acknowledged, by damage or by a restore from an older copy,
and a new replica is unknown to the others for a while. So the batch that lost a tombstone or a
marker carries a *removal mark* (:mod:`ottla.common.record.rewriting`), which is replicated with it.
A follower that is sent a marked batch empties its log and replicates it from the start, unless

* all of its records came from this leader, in this epoch, and
* the leader has retained tombstones and markers for it ever since its log was empty.

In that case the removal was decided before the follower replicated anything. Compaction removes a
tombstone or a marker only in a later pass than the records that it applies to, so the follower has
none of those records.
"""

from ottla.model.ids import Offset


class RemovalGuard:
    """The two rules for removing tombstones and markers, in addition to their expiry."""

    def removable_before(self, replicated_offset: Offset) -> Offset:
        """Return the offset below which expired tombstones and markers may be removed."""
        return replicated_offset

    def must_rebuild(self, *, copied_from: Offset | None, retained_from: Offset) -> bool:
        """Return whether a follower that is sent a batch with a removal mark must start over.

        Args:
            copied_from: where its log was last empty under this leader; ``None``: it never was.
            retained_from: the lowest end that this leader has known it to have.
        """
        return copied_from is None or retained_from > copied_from
