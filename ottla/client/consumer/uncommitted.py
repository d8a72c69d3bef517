"""Reports the records that a consumer leaves without a commit, and that its group gets again.

Nothing shows whether a program has finished the last record that it took. Committing that record
could skip it, and leaving it silently would keep a batch job from ever advancing. So a ``with``
block that ends normally must have chosen, and raises otherwise. Any other ending may be a failure,
whose own error must not be replaced, and is logged.
"""

import logging
from collections.abc import Mapping
from typing import Final

from ottla.client.errors import UncommittedRecordsError
from ottla.model.ids import TopicPartition

_log = logging.getLogger(__name__)

_NAMED_MAX: Final = 3
"""The number of partitions that a message names."""

type Offsets = dict[TopicPartition, range]


def after_commits(returned: Offsets, committed: Mapping[TopicPartition, int]) -> Offsets:
    """Return those of the returned offsets that the committed offsets do not cover."""
    rest = {
        partition: range(max(offsets.start, committed.get(partition, 0)), offsets.stop)
        for partition, offsets in returned.items()
    }
    return {partition: offsets for partition, offsets in rest.items() if offsets}


def uncommitted_error(group_id: str | None, offsets: Offsets) -> UncommittedRecordsError:
    """Return the error for a consumer that leaves these offsets."""
    places = [
        f"{partition} from offset {offsets[partition].start}"
        for partition in sorted(offsets)[:_NAMED_MAX]
    ]
    if len(offsets) > _NAMED_MAX:
        places.append(f"{len(offsets) - _NAMED_MAX} more")
    return UncommittedRecordsError(
        f"the consumer has stopped with uncommitted records ({', '.join(places)}), so group "
        f"{group_id!r} will get them again; before it stops, call commit() if they are processed, "
        "or rewind() to give them back",
        offsets=offsets,
    )


def warn_of_uncommitted(group_id: str | None, offsets: Offsets) -> None:
    """Log that the consumer leaves these offsets, if there are any."""
    if offsets:
        _log.warning("%s", uncommitted_error(group_id, offsets))
