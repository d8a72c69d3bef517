"""Damage: bytes that were once intact on disk and no longer are.

A torn tail is not damage: it was never acknowledged, and recovery truncates it. Every other defect
of a log is damage, and nothing in this package skips over it.
"""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct

from ottla.model.errors import StorageError
from ottla.runtime.files import File
from ottla.storage.segment.batch_scan import BatchScan


class Damage(Struct, frozen=True, kw_only=True):
    """Where a log is not what it should be, and how that shows."""

    path: Path
    position: int
    """In the file."""
    offset: int
    """Of the first record that is lost, or may be."""
    reason: str

    def __str__(self) -> str:
        return (
            f"{self.path} is damaged at position {self.position} (offset {self.offset}): "
            f"{self.reason}"
        )


class DamagedLogError(StorageError):
    """A log lost records that were safely on disk.

    What is damaged is not served. ``ottla log dump`` shows what is there.
    """

    def __init__(self, damage: Damage) -> None:
        super().__init__(
            f"{damage}; that data had been synced. If another replica is in sync, this one is "
            "rebuilt from it; otherwise restore the file"
        )
        self.damage = damage


def find_damage(log: File, base_offset: int, *, end: int, end_offset: int) -> Damage | None:
    """Read a segment up to ``end``, where ``end_offset`` must be, and report what is wrong.

    Returns ``None`` if all of it is sound. Waits for the disk.
    """
    scan = BatchScan(log, next_offset=base_offset, end=end)
    next_offset = base_offset
    for _, batch in scan:
        next_offset = batch.header.next_offset
    reason = scan.unsound
    if reason is None and next_offset != end_offset:
        reason = f"it ends there, but the next segment begins at offset {end_offset}"
    if reason is None:
        return None
    return Damage(path=log.path, position=scan.position, offset=next_offset, reason=reason)
