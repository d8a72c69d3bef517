"""The results of the latest metadata batches, for retries.

A proposer whose leadership ended does not know whether its batch was applied. If it proposes the
batch again, it should get the original result. This table keeps the results of the last
``METADATA_BATCHES_REMEMBERED`` batches that changed the state, by ``(client, sequence)``.

The table is part of the replicated state, because all replicas must return the same result. Safety
does not depend on it: a batch that has been evicted is still never applied twice, because the state
version that it was decided on is gone.
"""

from collections.abc import Iterator
from typing import Final

METADATA_BATCHES_REMEMBERED: Final = 1_000
"""Metadata batches whose results are kept, so that a retry gets the same result. A proposer retries
within seconds and has few in flight; each entry adds about 50 bytes to every snapshot.
"""


class RecentResponses:
    """A bounded table; the oldest entry makes room for the newest."""

    def __init__(self) -> None:
        # In order of application, which is the same on every replica.
        self._answers: dict[tuple[int, int], bytes] = {}

    def __iter__(self) -> Iterator[tuple[int, int, bytes]]:
        """Yield client, sequence and answer, the oldest first."""
        for (client_id, sequence), answer in self._answers.items():
            yield client_id, sequence, answer

    def __len__(self) -> int:
        return len(self._answers)

    def __repr__(self) -> str:
        return f"<RecentResponses {len(self)} of {METADATA_BATCHES_REMEMBERED}>"

    def find(self, client_id: int, sequence: int) -> bytes | None:
        """Return the answer that the batch got; ``None`` if it is new, or forgotten."""
        return self._answers.get((client_id, sequence))

    def remember(self, client_id: int, sequence: int, answer: bytes) -> None:
        """Note the answer of a batch that has just changed the state."""
        assert (client_id, sequence) not in self._answers, (client_id, sequence)
        if len(self._answers) == METADATA_BATCHES_REMEMBERED:
            del self._answers[next(iter(self._answers))]
        self._answers[client_id, sequence] = answer
