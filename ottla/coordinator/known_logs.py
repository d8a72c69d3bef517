"""Tells the shards of a broker whether the records of their unused offsets still exist.

Only a partition's leader knows where its log starts. So a sweep for expired offsets notes what it
wants to know, the shell asks the leaders, and the next sweep uses the answers. A log's start only
moves on, so an old answer at worst keeps an offset for longer.
"""

from ottla.model.ids import TopicId


class KnownLogs:
    """Has at most one entry per partition of the cluster."""

    def __init__(self) -> None:
        self.wanted: set[tuple[TopicId, int]] = set()
        self.offsets: dict[tuple[TopicId, int], range] = {}

    def marks_a_place(self, topic_id: TopicId, partition: int, offset: int) -> bool:
        """Whether the record before a committed offset, or the one at it, may still be there."""
        self.wanted.add((topic_id, partition))
        log = self.offsets.get((topic_id, partition))
        return log is None or offset > log.start or offset in log
