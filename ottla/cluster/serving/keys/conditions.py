"""What the last records of keys mean to a request, and when it may be told. No I/O."""

from collections.abc import Mapping

from msgspec import Struct, field

from ottla.cluster.serving.keys.tail import Entries
from ottla.model.errors import ConflictError
from ottla.model.keys import ABSENT, has_changed


class Observation(Struct):
    """The state of some keys in a leader's log, and the watermarks that make it permanent."""

    offsets: dict[bytes, int]
    """By key: the offset of its value, or ``ABSENT``."""
    high_watermark: int = 0
    """Below this, a failover could lose a value or a deletion."""
    low_watermark: int = 0
    """Below this, a failover could revive a key that has expired."""
    deletions: dict[bytes, int] = field(default_factory=dict)
    """By absent key: the offset of its tombstone, if that is known."""

    @classmethod
    def of(cls, digests: Mapping[bytes, bytes], entries: Entries, start_offset: int) -> Observation:
        """Interpret the entries of a log that starts at ``start_offset``; ``digests`` is by key."""
        seen = cls(dict.fromkeys(digests, ABSENT))
        for key, digest in digests.items():
            entry = entries[digest]
            if entry is None or entry.offset < start_offset:  # The index sweeps expired entries.
                seen.low_watermark = start_offset
                continue
            seen.high_watermark = max(seen.high_watermark, entry.offset + 1)
            (seen.deletions if entry.is_deleted else seen.offsets)[key] = entry.offset
        return seen

    @property
    def oldest_offset(self) -> int | None:
        """Of the value that expires first."""
        return min((each for each in self.offsets.values() if each != ABSENT), default=None)

    def changes(self, after: Mapping[bytes, int]) -> dict[bytes, int]:
        """Return the offsets of the keys that end a wait; a deletion must be after its offset."""
        return {
            key: offset
            for key, offset in self.offsets.items()
            if has_changed(offset, after=after[key])
            and (key not in self.deletions or self.deletions[key] > after[key])
        }

    def conflict(self, conditions: Mapping[bytes, int]) -> ConflictError | None:
        """Return the error for a condition that does not hold.

        One with an offset is preferred: a key never returns to an offset, but may become absent.
        """
        failed = [key for key, offset in conditions.items() if self.offsets[key] != offset]
        if not failed:
            return None
        key = min(failed, key=lambda key: conditions[key] == ABSENT)
        return ConflictError("a condition does not hold", key=key, offset=self.offsets[key])
