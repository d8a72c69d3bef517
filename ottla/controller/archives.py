"""Changes of the archive's metadata.

A leader writes new objects first, and then asks to commit their manifest. The controller accepts it
only in the partition's current leader epoch, and only as the successor of the current manifest. So
a deposed leader, or an attempt that was given up, leaves nothing but unnamed objects.

The start moves independently of the manifest, so that records can be deleted while the store is
unavailable. It never falls.
"""

from collections.abc import Mapping
from typing import Final

from ottla.common.config.brokers.setting_rules import has_embedded_archive
from ottla.common.config.topic_settings import is_compacted
from ottla.controller import archive_records
from ottla.controller.decisions import Decision, decided
from ottla.controller.requests import (
    AdvanceArchiveStart,
    ArchiveRequest,
    ChangeArchive,
    RenewArchiveClaim,
)
from ottla.controller.state import MetadataState
from ottla.model.archive import Archive, ClusterArchive
from ottla.model.errors import (
    FencedLeaderEpochError,
    InvalidRequestError,
    InvalidUpdateVersionError,
    UnknownTopicIdError,
)
from ottla.model.ids import Offset
from ottla.model.image import ClusterImage, PartitionImage, TopicImage
from ottla.model.replacing import replace

CLAIMS_MAX: Final = 16
"""Claims that the cluster remembers; the write of one may complete long after it was given up."""


def decide_on_archive(
    state: MetadataState, request: ArchiveRequest, broker_configs: Mapping[str, str]
) -> Decision[None]:
    """Decide on a request of a leader, or of the broker that is the controller."""
    image = state.image
    if isinstance(request, RenewArchiveClaim):
        claimed = _claimed(image, request, is_embedded=has_embedded_archive(broker_configs))
        return decided(state, None, (archive_records.cluster_archive_changed(claimed),))
    if image.archive is None:
        raise InvalidRequestError("the cluster has no archive yet")
    topic, partition = _led(image, request)
    before = partition.archive
    if isinstance(request, ChangeArchive):
        after = _changed(topic, before, request.archive)
    else:
        after = _from(before or _empty(image, request.start_offset), request.start_offset)
    if after == before:
        return decided(state, None)
    record = archive_records.archive_changed(topic.topic_id, request.partition, after)
    return decided(state, None, (record,))


def _empty(image: ClusterImage, offset: Offset) -> Archive:
    """Return a new archive. Its uploads will apply the erasures that exist by now."""
    count = len(image.erasures)
    return Archive(
        start_offset=offset, end_offset=offset, erasures_applied=count, erasures_collected=count
    )


def _led(
    image: ClusterImage, request: ChangeArchive | AdvanceArchiveStart
) -> tuple[TopicImage, PartitionImage]:
    topic = image.topics.get(image.topic_names.get(request.topic_id, ""))
    if topic is None or not 0 <= request.partition < len(topic.partitions):
        raise UnknownTopicIdError(f"topic {request.topic_id} has no partition {request.partition}")
    partition = topic.partitions[request.partition]
    if request.leader_epoch != partition.leader_epoch:
        raise FencedLeaderEpochError(
            f"{topic.name}-{request.partition} is at leader epoch {partition.leader_epoch}, not "
            f"{request.leader_epoch}; refresh the metadata"
        )
    return topic, partition


def _changed(topic: TopicImage, before: Archive | None, wanted: Archive) -> Archive:
    if before is None or wanted.version != before.version + 1:
        raise InvalidUpdateVersionError(
            f"version {wanted.version} does not follow the current version of an archive of "
            f"topic {topic.name!r}"
        )
    if wanted.end_offset > before.end_offset and is_compacted(topic.configs, {}):
        raise InvalidRequestError(f"topic {topic.name!r} is compacted, so it cannot be archived")
    return _from(wanted, before.start_offset)


def _from(archive: Archive, start_offset: Offset) -> Archive:
    """Return the archive without the records before ``start_offset``, which may pass its end."""
    start_offset = max(archive.start_offset, start_offset)
    end_offset = max(archive.end_offset, start_offset)
    return replace(archive, start_offset=start_offset, end_offset=end_offset)


def _claimed(
    image: ClusterImage, request: RenewArchiveClaim, *, is_embedded: bool
) -> ClusterArchive:
    before = image.archive or ClusterArchive(prefix=request.prefix)
    if before.prefix != request.prefix:
        raise InvalidUpdateVersionError(f"the cluster's archive is already at {before.prefix}")
    brokers = [image.brokers[broker_id] for broker_id in sorted(image.brokers)]
    serving = {broker.directory_id for broker in brokers if not broker.fenced}
    # On other data directories, the cluster may be a copy; the earlier claims are its source's,
    # unless they were copied with it.
    is_original = not before.directory_ids or not serving.isdisjoint(before.directory_ids)
    if not serving:
        raise InvalidRequestError("no broker is serving yet")
    # A copy has a majority of the voters. Fewer may be replaced brokers that have started first.
    if not is_original and 2 * len(serving) <= len(image.voter_ids or image.voters):
        raise InvalidRequestError("too few brokers are serving to tell the cluster from a copy")
    claims = (*before.claims, request.claim) if is_original or is_embedded else (request.claim,)
    directory_ids = tuple(broker.directory_id for broker in brokers)
    return replace(before, claims=claims[-CLAIMS_MAX:], directory_ids=directory_ids)
