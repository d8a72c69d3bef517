"""The metadata records of the archive, and their conversion to :mod:`ottla.model.archive`."""

from msgspec.structs import asdict

from ottla.model.archive import Archive, ArchivedEpoch, ArchiveEntry, ClusterArchive
from ottla.model.ids import LeaderEpoch, Offset, TopicId
from ottla.v1 import metadata_record_pb2 as pb


def archive_changed(topic_id: TopicId, number: int, archive: Archive) -> pb.MetadataRecord:
    """The archive of partition ``number`` becomes ``archive``."""
    manifest = archive.manifest
    changed = pb.Archive(
        version=archive.version,
        start_offset=archive.start_offset,
        end_offset=archive.end_offset,
        manifest=None if manifest is None else pb.Archive.Entry(**asdict(manifest)),
        epochs=(pb.Archive.Epoch(**each._asdict()) for each in archive.epochs),
        erasures_applied=archive.erasures_applied,
        erasures_collected=archive.erasures_collected,
    )
    return pb.MetadataRecord(
        archive_changed=pb.ArchiveChanged(
            topic_id=topic_id.bytes, partition=number, archive=changed
        )
    )


def cluster_archive_changed(archive: ClusterArchive) -> pb.MetadataRecord:
    """The cluster's place in its store becomes ``archive``."""
    return pb.MetadataRecord(
        cluster_archive_changed=pb.ClusterArchiveChanged(
            prefix=archive.prefix, claims=archive.claims, directory_ids=archive.directory_ids
        )
    )


def archive_in(record: pb.Archive) -> Archive:
    """Return the archive that a record describes."""
    manifest = {name: getattr(record.manifest, name) for name in ArchiveEntry.__struct_fields__}
    return Archive(
        version=record.version,
        start_offset=Offset(record.start_offset),
        end_offset=Offset(record.end_offset),
        manifest=ArchiveEntry(**manifest) if record.HasField("manifest") else None,
        epochs=tuple(
            ArchivedEpoch(LeaderEpoch(each.epoch), Offset(each.start_offset))
            for each in record.epochs
        ),
        erasures_applied=record.erasures_applied,
        erasures_collected=record.erasures_collected,
    )


def cluster_archive_in(record: pb.ClusterArchiveChanged) -> ClusterArchive:
    """Return the cluster's place in its store."""
    return ClusterArchive(
        prefix=record.prefix, claims=tuple(record.claims), directory_ids=tuple(record.directory_ids)
    )
