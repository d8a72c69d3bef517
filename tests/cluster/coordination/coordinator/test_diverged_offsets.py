"""An offset that was committed before an unclean election is verified with its leader."""

from uuid import UUID

import pytest

from ottla.cluster.coordination.coordinator.diverged_offsets import rewound, with_log_epochs
from ottla.cluster.replicas.partitions.lag_meter import Lag
from ottla.common.wire.group_records import OffsetCommitValue, read_record_value
from ottla.coordinator.records import StoredOffset, offset_record, read_offset
from ottla.coordinator.requests import CommittedOffset
from ottla.model.errors import UnstableOffsetCommitError
from ottla.model.ids import TopicPartition
from ottla.model.image import ClusterImage, TopicImage
from ottla.model.replacing import replace
from tests.cluster.world import partition

WEB = TopicPartition("web", 0)
TOPIC = TopicImage(
    topic_id=UUID(int=1),
    name="web",
    partitions=(replace(partition(), leader_epoch=5, unclean_epoch=4),),
    configs={},
)
IMAGE = ClusterImage(cluster_id="c", topics={"web": TOPIC})


async def truncated_at_7(_leader, positions):
    return dict.fromkeys(positions, Lag(0, 0, 7))


async def unavailable(_leader, _positions):
    return {}


async def fetched(log_epoch, measure, *, is_strict=True):
    committed = CommittedOffset(topic_partition=WEB, offset=9, log_epoch=log_epoch)
    (found,) = await rewound([committed], IMAGE, measure, is_strict=is_strict)
    return found


@pytest.mark.parametrize(("log_epoch", "offset"), [(3, 7), (4, 9), (-1, 9)])
async def test_only_an_offset_from_before_the_election_is_taken_back(log_epoch, offset):
    assert (await fetched(log_epoch, truncated_at_7)).offset == offset


async def test_leader_epoch_is_verified_for_a_client_that_does_not_verify_it():
    committed = [CommittedOffset(topic_partition=WEB, offset=9, leader_epoch=3)]

    found = [
        await rewound(each, IMAGE, truncated_at_7, is_strict=True)
        for each in (committed, with_log_epochs(committed))
    ]

    assert [each.offset for (each,) in found] == [9, 7]


async def test_offset_that_cannot_be_verified_is_unstable_for_consumers_only():
    assert isinstance((await fetched(3, unavailable)).error, UnstableOffsetCommitError)
    assert (await fetched(3, unavailable, is_strict=False)).offset == 9


@pytest.mark.parametrize("metadata", ["", "note"])
@pytest.mark.parametrize("log_epoch", [-1, 0, 300])
def test_log_epoch_is_a_tagged_field_of_kafkas_record(metadata, log_epoch):
    stored = StoredOffset(9, -1, metadata, 1_000, TOPIC.topic_id, None, log_epoch)

    value = offset_record("g", WEB, stored).value

    assert read_offset(value) == stored
    assert read_record_value(OffsetCommitValue, value).log_epoch == log_epoch
