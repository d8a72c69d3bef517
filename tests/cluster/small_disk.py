"""A :class:`tests.cluster.world.World` whose disk has a reserve, and little free space."""

from ottla.cluster.replicas.partitions.data_directory import DISK_RESERVE_SHARE, DataDirectory
from tests.cluster.world import DIRECTORY, World

RESERVE = 2 << 20
KEPT = RESERVE + RESERVE // 4


class SmallDisk:
    """To be listed before a world among the bases of a class."""

    def make_directory(self):
        return DataDirectory(
            DIRECTORY,
            space=lambda: (self.free_bytes, DISK_RESERVE_SHARE * RESERVE),
            reserve_bytes=RESERVE,
        )

    @property
    def free_bytes(self):
        return self.disk.usable_bytes(DIRECTORY)[0]

    def leave_free(self, free_bytes):
        """Resize the disk, as if another program had written or removed a file."""
        self.write_behind()
        self.disk.capacity_bytes += free_bytes - self.free_bytes
        self.directory.look()


class SmallWorld(SmallDisk, World):
    pass
