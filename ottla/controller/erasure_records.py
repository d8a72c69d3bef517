"""Converts erasures, and the copies that apply them, to and from records of the metadata log."""

from dataclasses import asdict

from ottla.controller.records import topic_id_in
from ottla.model.erasures import Erasure, PartitionReach, ReachKind, Selection, TopicReach
from ottla.model.external_copies import CopyKind, ExternalCopy
from ottla.v1 import metadata_record_pb2 as pb


def erasure_recorded(erasure: Erasure) -> pb.MetadataRecord:
    """Return the record that adds an erasure."""
    topics = [
        pb.ErasureRecorded.Topic(
            topic_id=topic.topic_id.bytes,
            name=topic.name,
            kind=topic.kind.value,
            is_compacted=topic.is_compacted,
            restore_source=topic.restore_source,
            source_exists=topic.source_exists,
            partitions=map(_partition_of, topic.partitions),
            selection=None if topic.selection is None else asdict(topic.selection),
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
        identity_digests=erasure.identity_digests,
        covers_namesakes=erasure.covers_namesakes,
        parent_id=erasure.parent_id,
        has_offsets=erasure.has_offsets,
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
        identity_digests=record.identity_digests,
        covers_namesakes=record.covers_namesakes,
        parent_id=record.parent_id,
        has_offsets=record.has_offsets,
    )


def copy_reported(copy: ExternalCopy) -> pb.MetadataRecord:
    """Return the record that adds or replaces a copy."""
    reported = pb.CopyReported(
        copy_id=copy.copy_id,
        kind=copy.kind.value,
        name=copy.name,
        topics=copy.topics,
        erasures_applied=copy.erasures_applied,
    )
    return pb.MetadataRecord(copy_reported=reported)


def copy_forgotten(copy_id: str) -> pb.MetadataRecord:
    """Return the record that removes a copy."""
    return pb.MetadataRecord(copy_forgotten=pb.CopyForgotten(copy_id=copy_id))


def copy_in(record: pb.CopyReported) -> ExternalCopy:
    """Return the copy that a record adds."""
    return ExternalCopy(
        copy_id=record.copy_id,
        kind=CopyKind(record.kind),
        name=record.name,
        topics=tuple(record.topics),
        erasures_applied=record.erasures_applied,
    )


def _partition_of(reach: PartitionReach) -> pb.ErasureRecorded.Partition:
    """An erasure of 0.8.0 gets no new field, because brokers of that version may read it."""
    return pb.ErasureRecorded.Partition(
        partition=reach.partition,
        leader_epoch=reach.leader_epoch,
        start_offset=reach.start_offset,
        end_offset=reach.end_offset,
        unclean_epoch=None if reach.unclean_epoch < 0 else reach.unclean_epoch,
    )


def _selection_in(selection: pb.ErasureRecorded.Selection) -> Selection:
    return Selection(
        field=selection.field,
        digests=selection.digests,
        identity_digests=selection.identity_digests,
    )


def _topic_in(topic: pb.ErasureRecorded.Topic) -> TopicReach:
    return TopicReach(
        topic_id=topic_id_in(topic.topic_id),
        name=topic.name,
        kind=ReachKind(topic.kind),
        is_compacted=topic.is_compacted,
        restore_source=topic.restore_source,
        source_exists=topic.source_exists,
        selection=_selection_in(topic.selection) if topic.HasField("selection") else None,
        partitions=tuple(
            PartitionReach(
                partition=each.partition,
                leader_epoch=each.leader_epoch,
                start_offset=each.start_offset,
                end_offset=each.end_offset,
                unclean_epoch=each.unclean_epoch if each.HasField("unclean_epoch") else -1,
            )
            for each in topic.partitions
        ),
    )
