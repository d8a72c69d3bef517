"""Tracks each broker's position in the metadata log from its heartbeats.

The log grows between heartbeats, and a broker that was up to date most likely still is. So what
counts is its *lag* at its last heartbeat, not its position. A broker that is fenced or has missed a
heartbeat may have received nothing since, so its position stays unchanged.

The controller includes all positions in its responses, or a summary of them, so that every broker
can describe the quorum.
"""

from msgspec import Struct

from ottla.cluster.api.admin import MetadataPosition
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.model.image import ClusterImage

NEVER_MS = -1
"""The value that stands for the time of something that has not happened in this term."""


class _Report(Struct):
    metadata_offset: MetadataOffset
    behind: int
    at_ms: int
    caught_up_at_ms: int = NEVER_MS


class MetadataPositions:
    """The positions of one controller term."""

    def __init__(self, *, silent_after_ms: int) -> None:
        """Take a broker that was silent for longer than this to have got nothing since."""
        self._silent_after_ms = silent_after_ms
        self._reports: dict[BrokerId, _Report] = {}

    def report(
        self,
        broker_id: BrokerId,
        metadata_offset: MetadataOffset,
        *,
        latest: MetadataOffset,
        wall_ms: int,
    ) -> None:
        """Take what a heartbeat says while the log ends with the entry ``latest``."""
        behind = max(0, latest - metadata_offset)
        before = self._reports.get(broker_id)
        caught_up_at_ms = NEVER_MS if before is None else before.caught_up_at_ms
        self._reports[broker_id] = _Report(
            metadata_offset, behind, wall_ms, caught_up_at_ms if behind else wall_ms
        )

    def positions(self, image: ClusterImage, *, wall_ms: int) -> tuple[MetadataPosition, ...]:
        """Return the positions of the brokers that sent a heartbeat; ours is ``image``'s."""
        latest = image.metadata_offset
        positions = []
        for broker_id, report in sorted(self._reports.items()):
            broker = image.brokers.get(broker_id)
            if broker_id == image.controller_id:
                positions.append(MetadataPosition(broker_id, latest, wall_ms, wall_ms))
            elif broker is not None:
                silent = broker.fenced or wall_ms - report.at_ms > self._silent_after_ms
                offset = report.metadata_offset if silent else latest - report.behind
                positions.append(
                    MetadataPosition(
                        broker_id, MetadataOffset(offset), report.at_ms, report.caught_up_at_ms
                    )
                )
        return tuple(positions)
