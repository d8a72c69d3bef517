"""A planted bug of Publish."""

from typing import Any

from ottla.common.record.batch import BatchHeader
from ottla.model.publishers import PUBLISHER_ID_MIN
from ottla.storage.log.producer_state import Duplicate, ProducerStates
from simulation.machines.watched import WatchedPartition


class _RemembersOneRequest(ProducerStates):
    __slots__ = ()

    def check(
        self, header: BatchHeader, *, previous: BatchHeader | None = None
    ) -> Duplicate | None:
        known = self._producers.get(header.producer_id)
        if (
            known is not None
            and header.producer_id >= PUBLISHER_ID_MIN
            and header.base_sequence != known.batches[-1].first_sequence
        ):
            return None
        return super().check(header, previous=previous)


class AppendsOlderRepeats(WatchedPartition):
    """Recognises a repeat only of a publisher's latest request."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"].producer_states.__class__ = _RemembersOneRequest
        super().__init__(**arguments)
