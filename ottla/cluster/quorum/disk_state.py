"""The state of the broker's disk, which the controller must learn of."""

from typing import Protocol

from ottla.model.errors import DiskStalledError, StorageError


class DiskState(Protocol):
    """Implemented by :class:`~ottla.cluster.replicas.partitions.data_directory.DataDirectory`."""

    written_bytes: int

    @property
    def failure(self) -> StorageError | None:
        """The error that stops writes until a restart; ``None`` while the disk is healthy."""

    @property
    def is_full(self) -> bool:
        """Whether the disk currently has no space for records."""

    async def wait_stalled(self) -> DiskStalledError:
        """Wait until the disk is stalled, and return why."""

    async def wait_responsive(self) -> None:
        """Wait until the disk is not stalled."""
