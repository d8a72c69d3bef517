"""Adds the lag to the stored progress of a share group, by asking the partitions' leaders.

The lag is the number of unfinished records: those between the finished ones, plus all records after
the last finished one. Retention may have deleted some of the former, so the lag is never more than
the number of records from the start offset on.
"""

import asyncio
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from ottla.cluster.coordination.coordinator.lags import Measure
from ottla.cluster.replicas.partitions.lag_meter import Position
from ottla.coordinator.share.requests import ShareOffset
from ottla.model.ids import NO_BROKER, BrokerId
from ottla.model.image import ClusterImage
from ottla.model.limits import GROUP_LAG_SERIES_MAX
from ottla.model.replacing import replace

_PARTITIONS_PER_LEADER_MAX: Final = GROUP_LAG_SERIES_MAX // 2
"""Each takes two positions. The lags of further partitions stay unknown."""


async def with_lags(
    offsets: Sequence[ShareOffset], image: ClusterImage, measure: Measure
) -> list[ShareOffset]:
    """Return ``offsets`` with the lags that their leaders report in time."""
    asked: dict[BrokerId, dict[int, tuple[Position, Position]]] = defaultdict(dict)
    for index, each in enumerate(offsets):
        partition = image.partition(each.topic_partition)
        if each.start_offset < 0 or partition is None or partition.leader == NO_BROKER:
            continue
        if len(asked[partition.leader]) < _PARTITIONS_PER_LEADER_MAX:
            topic, number = each.topic_partition
            start = Position(image.topics[topic].topic_id, number, each.start_offset)
            asked[partition.leader][index] = start, start._replace(offset=each.finished_end_offset)
    answers = await asyncio.gather(
        *(
            measure(leader, list(dict.fromkeys(one for pair in pairs.values() for one in pair)))
            for leader, pairs in asked.items()
        )
    )
    measured = list(offsets)
    for pairs, lags in zip(asked.values(), answers, strict=True):
        for index, (start, finished_end) in pairs.items():
            if start in lags and finished_end in lags:
                unfinished = offsets[index].unfinished_offsets + lags[finished_end].records
                measured[index] = replace(offsets[index], lag=min(unfinished, lags[start].records))
    return measured
