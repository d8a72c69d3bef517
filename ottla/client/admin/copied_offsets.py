"""Commits a group's offsets in a topic that a restore or a mirror may have just created."""

from collections.abc import Mapping

from ottla.client.admin.session import AdminSession
from ottla.client.backoff import Retries
from ottla.client.group_offsets import Committer, OffsetAndMetadata, commit_offsets
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition


async def commit_copied_offsets(
    session: AdminSession,
    group_id: str,
    offsets: Mapping[TopicPartition, OffsetAndMetadata],
    *,
    topic_id: bytes,
    forces: bool = False,
    is_mirrored: bool = False,
) -> None:
    """Commit as :func:`commit_offsets` does, and retry until the coordinator has the topic."""
    coordinator = session.group_coordinator(group_id)
    retries = Retries(session.connections, session.settings.request_timeout_ms)
    while True:
        try:
            return await commit_offsets(
                coordinator,
                offsets,
                Committer(),
                topic_ids=dict.fromkeys(offsets, topic_id),
                forces=forces,
                is_mirrored=is_mirrored,
            )
        except OttlaError as error:
            await retries.wait_or_raise(error)
