"""The brokers' disks, and what takes the space on each.

Brokers that share a disk, as those of ``ottla up`` do, are added up. Space that none of them
accounts for belongs to other files.
"""

from collections import Counter, defaultdict
from collections.abc import Hashable, Sequence
from typing import Final

from ottla.model.administration import (
    BrokerDescription,
    DirectoryContents,
    HostedPartition,
    LogDirectory,
    Machine,
)
from ottla.model.wording import as_size, counted, named
from ottla.tools.health.facts import Facts

TOPICS_NAMED_MAX: Final = 3
NAMED_SHARE_MIN: Final = 0.01
"""Of the used space; what takes less is not listed."""


class Disk:
    """One file system, with the data directories on it."""

    def __init__(self, users: Sequence[tuple[BrokerDescription, LogDirectory]]) -> None:
        self.broker, directory = users[0]
        self.machine = self.broker.machine or Machine()
        self.directories = {broker.broker_id: each for broker, each in users}
        self.name = f"The disk of broker {named(list(self.directories))} with {directory.path}"
        self.is_full = any(each.is_full for _, each in users)
        self.total_bytes = directory.total_bytes
        self.free_bytes = directory.usable_bytes
        self.capacity_bytes = max(
            self.total_bytes - self.machine.disk_reserved_bytes, self.free_bytes, 1
        )
        """Without the space that only the superuser may use."""
        self.replicas = [replica for _, each in users for replica in each.partitions]
        self.topics: Counter[str] = Counter()
        """The bytes of each topic."""
        for replica in self.replicas:
            self.topics[replica.topic_partition.topic] += size_of(replica)
        measured = [each.contents for _, each in users if each.contents is not None]
        self.is_measured = len(measured) == len(users)
        """Whether :attr:`contents` is complete."""
        self.contents = DirectoryContents(
            live_bytes=max(self.topics.total(), sum(each.live_bytes for each in measured)),
            deleted_bytes=sum(each.deleted_bytes for each in measured),
            kept_bytes=sum(each.kept_bytes for each in measured),
            archive_cache_bytes=sum(each.archive_cache_bytes for each in measured),
            files=sum(each.files for each in measured),
        )

    @property
    def other_bytes(self) -> int:
        """The used space that no broker accounts for."""
        own = self.contents
        own_bytes = own.live_bytes + own.deleted_bytes + own.kept_bytes + own.archive_cache_bytes
        return max(0, self.capacity_bytes - self.free_bytes - own_bytes)

    @property
    def other_files(self) -> str:
        """What :attr:`other_bytes` stands for, in a message."""
        return "files that are not the broker's" if self.is_measured else "files other than topics"

    def usage(self) -> str:
        """Return a sentence that lists what takes the space, the largest first."""
        largest = self.topics.most_common(TOPICS_NAMED_MAX)
        rest_bytes = self.topics.total() - sum(size for _, size in largest)
        parts = {
            **{f"topic {name}": size for name, size in largest},
            counted(len(self.topics) - len(largest), "other topic"): rest_bytes,
            self.other_files: self.other_bytes,
            "deleted files that await removal": self.contents.deleted_bytes,
            "kept directories": self.contents.kept_bytes,
            "the archive's cache": self.contents.archive_cache_bytes,
            "journal, metadata and indexes": self.contents.live_bytes - self.topics.total(),
        }
        least_bytes = max(1, NAMED_SHARE_MIN * sum(parts.values()))
        listed = [
            f"{what} {as_size(size)}"
            for what, size in Counter(parts).most_common()
            if size >= least_bytes
        ]
        return f"Space used: {', '.join(listed) or 'none'}."


def size_of(replica: HostedPartition) -> int:
    """Return the bytes of a replica's segments and key index."""
    return replica.size_bytes + (0 if replica.key_index is None else replica.key_index.size_bytes)


def disks_of(facts: Facts) -> list[Disk]:
    """Return the disks that work, and whose size is known."""
    users: dict[Hashable, list[tuple[BrokerDescription, LogDirectory]]] = defaultdict(list)
    for broker_id, answer in sorted(facts.answers.items()):
        machine = answer.broker.machine or Machine()
        key = (machine.machine_id, machine.disk) if machine.machine_id and machine.disk else None
        for directory in answer.broker.log_directories:
            works = not directory.is_stalled and (directory.error is None or directory.is_full)
            if works and directory.total_bytes > 0:
                users[key or broker_id].append((answer.broker, directory))
    return [*map(Disk, users.values())]
