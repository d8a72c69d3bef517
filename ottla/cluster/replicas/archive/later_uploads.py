"""Protects what was archived after this cluster's metadata was copied.

A cluster that starts from an older copy of its disks finds uploads and topics that its metadata
does not know. Once it has reused their versions, they look like garbage, although they may be the
only copy of their records. So each broker looks for them before it first changes or sweeps an
archive, and stores *markers*, which the collector obeys.
"""

from typing import Final

from ottla.cluster.quorum.controller.catch_up import MetadataCatchUp
from ottla.cluster.replicas.archive.claims import Claims
from ottla.cluster.replicas.archive.objects import ArchiveObjects
from ottla.cluster.replicas.archive.owner import ArchivedPartition
from ottla.cluster.replicas.archive.survey import OBJECT_FAULTS, Survey
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.model.archive import Archive
from ottla.model.ids import TopicId
from ottla.storage.chunks.names import KEPT, attempt_of, topic_in

UPLOADS_KEPT: Final = Event("archive.later_uploads_kept", Severity.WARNING)


class LaterUploads:
    """Used on one event loop. Its methods raise :exc:`OttlaError` for any failure."""

    def __init__(self, objects: ArchiveObjects, claims: Claims, catch_up: MetadataCatchUp) -> None:
        self._objects = objects
        self._claims = claims
        self._catch_up = catch_up
        self._searched: dict[TopicId, set[int]] = {}
        self._has_searched_topics = False

    async def keep_uploads(self, partition: ArchivedPartition) -> None:
        """Mark a partition's uploads that are ahead of the metadata, once per process."""
        objects, number = self._objects, partition.topic_partition.partition
        archive = objects.committed(partition)
        if archive is None or number in self._searched.get(partition.topic_id, ()):
            return
        directory = objects.directory(partition)
        survey = Survey(objects.store, directory)
        versions = {
            attempt_of(each.name): each.version
            for folder in await survey.folders(from_version=archive.version + 1)
            for each in await survey.folder(folder)
            if each.version > archive.version
        }
        if versions:
            await self._catch_up.wait()  # Another leader may have committed them.
            archive = objects.committed(partition) or archive
        later = {each: version for each, version in versions.items() if version > archive.version}
        if later and await self._may_be_committed(survey, archive, max(later.values())):
            for attempt in sorted(later.keys() - await survey.kept()):
                await objects.store.put(f"{directory}/{KEPT}/{attempt}", b"")
            emit(UPLOADS_KEPT, partition=partition.topic_partition, uploads=len(later))
        self._searched.setdefault(partition.topic_id, set()).add(number)

    async def _may_be_committed(self, survey: Survey, archive: Archive, version: int) -> bool:
        """An upload that has failed also has the next version, but changes nothing else."""
        if version > archive.version + 1 or self._is_on_new_disks or await self._claims.foreign():
            return True
        try:
            if archive.manifest is not None:
                await survey.read(archive.manifest)
        except OBJECT_FAULTS:
            return True
        return False

    @property
    def _is_on_new_disks(self) -> bool:
        """Until its first renewal, a copy takes its source's claims for its own."""
        image = self._catch_up.image
        known = image.archive.directory_ids if image.archive else ()
        voters = [it for n, it in image.brokers.items() if n in (image.voter_ids or image.voters)]
        return bool(known) and 2 * sum(it.directory_id not in known for it in voters) > len(voters)

    async def keep_topics(self) -> None:
        """Mark the unknown topics, if this process has started beside a foreign claim."""
        known = self._catch_up.image.topic_names
        self._searched = {each: its for each, its in self._searched.items() if each in known}
        if self._has_searched_topics:
            return
        await self._objects.check_identity()
        if self._is_on_new_disks or await self._claims.foreign():
            for directory in await self.unknown_topics():
                await self._objects.store.put(f"{directory}/{KEPT}", b"")
        self._has_searched_topics = True

    async def unknown_topics(self) -> list[str]:
        """Return the directories of the topics that the cluster does not have."""
        prefix = self._objects.prefix
        listed = await self._objects.store.children(prefix)
        await self._catch_up.wait()  # so it has every topic that existed during the listing
        known = self._catch_up.image.topic_names
        return [
            f"{prefix}/{name[:-1]}"
            for name in listed
            if (topic_id := topic_in(name)) is not None and topic_id not in known
        ]
