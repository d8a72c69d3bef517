"""Converts erasures to and from records of the metadata log."""

from __future__ import annotations

from dataclasses import asdict

from ottla.controller.records import topic_id_in
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, TopicReach
from ottla.v1 import metadata_record_pb2 as pb


def erasure_recorded(erasure: Erasure) -> pb.MetadataRecord:
    """Return the record that adds an erasure."""
    topics = [
        pb.ErasureRecorded.Topic(
            topic_id=topic.topic_id.bytes,
            name=topic.name,
            kind=topic.kind.value,
            is_compacted=topic.is_compacted,
            partitions=[pb.ErasureRecorded.Partition(**asdict(each)) for each in topic.partitions],
        )
        for topic in erasure.topics
    ]
    recorded = pb.ErasureRecorded(
        erasure_id=erasure.erasure_id,
        topics=topics,
        requested_at_ms=erasure.requested_at_ms,
        user=erasure.user,
        salt=erasure.salt,
        key_digests=erasure.key_digests,
        from_ms=erasure.from_ms,
        until_ms=erasure.until_ms,
        records=erasure.records,
        readers=erasure.readers,
        knows_readers=erasure.knows_readers,
    )
    return pb.MetadataRecord(erasure_recorded=recorded)


def erasure_in(record: pb.ErasureRecorded) -> Erasure:
    """Return the erasure that a record adds."""
    return Erasure(
        erasure_id=record.erasure_id,
        topics=tuple(map(_topic_in, record.topics)),
        requested_at_ms=record.requested_at_ms,
        user=record.user,
        salt=record.salt,
        key_digests=record.key_digests,
        from_ms=record.from_ms if record.HasField("from_ms") else None,
        until_ms=record.until_ms if record.HasField("until_ms") else None,
        records=record.records if record.HasField("records") else None,
        readers=tuple(record.readers),
        knows_readers=record.knows_readers,
    )


def _topic_in(topic: pb.ErasureRecorded.Topic) -> TopicReach:
    return TopicReach(
        topic_id=topic_id_in(topic.topic_id),
        name=topic.name,
        kind=ReachKind(topic.kind),
        is_compacted=topic.is_compacted,
        partitions=tuple(
            PartitionReach(
                partition=each.partition,
                leader_epoch=each.leader_epoch,
                start_offset=each.start_offset,
                end_offset=each.end_offset,
            )
            for each in topic.partitions
        ),
    )
