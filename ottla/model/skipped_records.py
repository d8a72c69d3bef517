"""The records that a group is told to pass over, as the metadata of its committed offset.

A group that commits per batch fails at a record after its committed offset, and moving the offset
past that record would lose those in between. So the offset stays, and its metadata names the
record. The coordinator keeps the name until the group has committed past it.

A record is named by its offset and its timestamp, because after an unclean election another
record can have the offset.
"""

import re
from collections.abc import Collection
from typing import Final

Skipped = tuple[int, int]
"""An offset and a timestamp."""

_PREFIX: Final = "ottla.skip="
_RECORD: Final = re.compile(r"(\d{1,19})@(-?\d{1,19})")


def skipped_in(metadata: str) -> frozenset[Skipped]:
    """Return the records that the metadata of an offset names; none if it is an application's."""
    if not metadata.startswith(_PREFIX):
        return frozenset()
    return frozenset((int(offset), int(at)) for offset, at in _RECORD.findall(metadata))


def skip_metadata(records: Collection[Skipped], committed: int) -> str:
    """Return the metadata for a committed offset, which names the records that are still ahead."""
    ahead = [f"{offset}@{at}" for offset, at in sorted(records) if offset >= committed]
    return _PREFIX + ",".join(ahead) if ahead else ""
