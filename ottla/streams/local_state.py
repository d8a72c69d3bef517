"""Keeps deleted values from lingering in the state on an instance's disk.

RocksDB keeps a deleted value in its log until the next flush, and in a table until the next
compaction; a quiet store has neither. The state of a partition that has moved to another instance
gets no deletions at all.
"""

import logging
import math
import shutil
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from quixstreams import Application
from quixstreams.models import Topic
from quixstreams.state.rocksdb import RocksDBStore

from ottla.streams.topics import cleaning_interval_s

_log = logging.getLogger(__name__)

UNUSED_S: Final = 600.0
"""How long the state of a partition stays after it has moved, in case it moves back."""


class LocalState:
    """The stores of one instance."""

    def __init__(self, app: Application) -> None:
        self._app = app
        self._due_s = 0.0
        self._unused_since_s: dict[Path, float] = {}

    def clean_if_due(self, now_s: float) -> None:
        """Have RocksDB rewrite old files, and remove the state of other instances' partitions."""
        if now_s < self._due_s:
            return
        lag_ms = self._app._topic_manager.lag_ms
        self._due_s = now_s + cleaning_interval_s(lag_ms)
        for store in self._stores():
            for partition in store.partitions.values():
                _rewrite_old_files(partition, lag_ms)
        known = self._unused_since_s
        self._unused_since_s = {path: known.get(path, now_s) for path, _ in self._unused()}
        for path, since_s in self._unused_since_s.items():
            if now_s - since_s >= UNUSED_S:
                remove_directory(path, "the partition belongs to another instance")

    def discard_stale(self) -> None:
        """Remove state that may have missed a tombstone, which compaction has since removed."""
        for path, changelog in list(self._unused()):
            kept_ms = int(changelog.broker_config.extra_config["delete.retention.ms"])
            # While a store is open, each cleaning adds a file to its directory.
            if time.time() - path.stat().st_mtime > kept_ms / 1000:
                remove_directory(path, "it is older than its changelog's tombstones")

    def discard_abandoned(self) -> None:
        """Remove the stores that the program no longer has, if changelogs can restore them."""
        own = {store._partitions_dir for store in self._stores()}
        for path in self.closed_directories():
            if path.parent not in own and self._app._state_manager.using_changelogs:
                remove_directory(path, "the program no longer has this store")

    def closed_directories(self) -> list[Path]:
        """Return the directories of all partitions of stores that are not open."""
        opened = {Path(it.path) for store in self._stores() for it in store.partitions.values()}
        root = self._app._state_manager._state_dir
        for interrupted in list(root.glob("*/*/removed")):
            shutil.rmtree(interrupted)
        return [path for path in root.glob("*/*/*/") if path not in opened]

    def _stores(self) -> Iterator[RocksDBStore]:
        for stores in self._app._state_manager.stores.values():
            yield from (each for each in stores.values() if isinstance(each, RocksDBStore))

    def _unused(self) -> Iterator[tuple[Path, Topic]]:
        """Yield the directories that are not open, with the changelog that can restore them."""
        changelogs = self._app._topic_manager.changelog_topics
        for store in self._stores():
            if changelog := changelogs.get(store.stream_id, {}).get(store.name):
                for partition in range(changelog.broker_config.num_partitions):
                    path = store._partitions_dir / str(partition)
                    if partition not in store.partitions and path.exists():
                        yield path, changelog


def _rewrite_old_files(partition: Any, lag_ms: int) -> None:
    """Start a flush and compactions, which run in RocksDB's own threads."""
    age_s = str(math.ceil(lag_ms / 2000))
    options = {
        "level0_file_num_compaction_trigger": "2",  # or a quiet store merges no files at all
        "ttl": age_s,  # moves a deletion down to the level of its value
        "periodic_compaction_seconds": age_s,  # merges them on the last level
    }
    for name in partition.list_column_families():
        family = partition.get_or_create_column_family(name)
        family.flush(wait=False)
        # RocksDB looks for files of this age only when something changes, such as an option.
        family.set_options(options)


def remove_directory(path: Path, reason: str) -> None:
    """Remove the local state of one partition of a store."""
    _log.info("removing the local state in %s, because %s", path, reason)
    # Renamed first, so that a crash cannot leave half a store to be opened.
    removed = path.with_name("removed")
    shutil.rmtree(removed, ignore_errors=True)
    shutil.rmtree(path.rename(removed))
