"""Takes committed offsets back to where an unclean election truncated their log.

Otherwise a group would skip the records that have got the offsets of lost ones. For a commit
without a leader epoch, the coordinator stores the partition's. It asks the leader when an offset is
fetched after such an election, unless the commit has an epoch and the client verifies it (KIP-320).
The stored offset stays as it is, until the group's next commit.
"""

import asyncio
from collections import defaultdict
from collections.abc import Sequence

from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.replicas.partitions.lag_meter import Position
from ottla.coordinator.requests import CommittedOffset
from ottla.model.errors import UnstableOffsetCommitError
from ottla.model.ids import BrokerId, Offset
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_LAG_SERIES_MAX
from ottla.model.replacing import replace


def with_log_epochs(committed: Sequence[CommittedOffset]) -> list[CommittedOffset]:
    """Return the offsets so that :func:`rewound` also verifies those with a leader epoch."""
    return [
        replace(each, log_epoch=each.leader_epoch) if each.leader_epoch >= 0 else each
        for each in committed
    ]


async def rewound(
    committed: Sequence[CommittedOffset], image: ClusterImage, measure: Measure, *, is_strict: bool
) -> Sequence[CommittedOffset]:
    """Return the offsets that are valid now.

    One whose leader does not respond is returned unchanged or, with ``is_strict``, as unstable.
    """
    asked: dict[BrokerId, dict[int, Position]] = defaultdict(dict)
    for index, each in enumerate(committed):
        partition = image.partition(each.topic_partition) if each.log_epoch >= 0 else None
        if partition is not None and each.log_epoch < partition.unclean_epoch:
            topic, number = each.topic_partition
            position = Position(image.topics[topic].topic_id, number, each.offset, each.log_epoch)
            asked[partition.leader][index] = position
    if not asked:
        return committed
    answers = await asyncio.gather(
        *(
            measure(leader, list(dict.fromkeys(positions.values()))[:GROUP_LAG_SERIES_MAX])
            for leader, positions in asked.items()
        )
    )
    valid = list(committed)
    for positions, lags in zip(asked.values(), answers, strict=True):
        for index, position in positions.items():
            offset = lags[position].valid_offset if position in lags else None
            if offset is not None:
                valid[index] = replace(valid[index], offset=Offset(offset))
            elif is_strict:
                valid[index] = _unverified(valid[index])
    return valid


def _unverified(committed: CommittedOffset) -> CommittedOffset:
    error = UnstableOffsetCommitError(
        f"the offset of {committed.topic_partition} was committed before an unclean election, and "
        "the partition's leader is unavailable to verify it; retry"
    )
    return CommittedOffset(topic_partition=committed.topic_partition, error=error)
