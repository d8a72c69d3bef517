"""A shard with the topic ``jobs``, and the requests of share groups to it."""

import itertools

from ottla.coordinator.share.requests import (
    AlterShareOffsets,
    DescribeShareGroup,
    DescribeShareOffsets,
    ReadShareState,
    ShareHeartbeat,
    WriteShareState,
)
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.share_state import SharePartitionId, ShareStateRead, ShareStateWrite
from tests.coordinator.shell import Shell

JOBS = TopicPartition("jobs", 0)


class ShareShell(Shell):
    def __init__(self, settings=None):
        super().__init__(settings)
        self._read_numbers = itertools.count(1)
        self.make_topics(jobs=2)

    def make_topics(self, **partitions):
        configs = self.image.group_configs
        super().make_topics(**partitions)
        self.change_image(group_configs=configs)

    def change_image(self, **changes):
        self.image = replace(self.image, **changes)
        self.perform(self.shard.image_changed(self.image, self.now_ms))

    def topic_id(self, name="jobs"):
        return self.image.topics[name].topic_id

    def heartbeat(self, member_id, epoch, topics=None, group_id="g"):
        return self.answered(
            ShareHeartbeat(
                group_id=group_id,
                member_id=member_id,
                member_epoch=epoch,
                subscribed_topic_names=topics,
            )
        )

    def join(self, member_id="a", topics=("jobs",), group_id="g"):
        return self.heartbeat(member_id, 0, topics, group_id)

    def members(self):
        return [one.member_id for one in self.answered(DescribeShareGroup(group_id="g")).members]

    def reset(self, offset, partition=JOBS):
        (outcome,) = self.answered(AlterShareOffsets(group_id="g", offsets=[(partition, offset)]))
        return outcome

    def starts(self):
        offsets = self.answered(DescribeShareOffsets(group_id="g"))
        return {each.topic_partition: each.start_offset for each in offsets}

    def read(self, leader_epoch=0, *, number=None, partition=None, history=()):
        partition = partition or SharePartitionId(self.topic_id(), 0)
        (result,) = self.answered(
            ReadShareState(
                group_id="g",
                partitions=[ShareStateRead(partition, leader_epoch, history)],
                reader_id=b"broker",
                read_number=number or next(self._read_numbers),
            )
        )
        return result

    def write(self, state, sequence, start_offset, *ranges, leader_epoch=0, dead=0):
        partition = SharePartitionId(self.topic_id(), 0)
        write = ShareStateWrite(
            partition, leader_epoch, state.state_epoch, sequence, start_offset, ranges, dead
        )
        (result,) = self.answered(WriteShareState(group_id="g", partitions=[write]))
        return result

    def live_keys(self):
        """Return the keys that compaction would keep."""
        latest = {key: value for key, value, _ in self.log}
        return {key for key, value in latest.items() if value is not None}
