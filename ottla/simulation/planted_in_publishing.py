"""A planted bug of Publish; see :mod:`ottla.simulation.planted_faults`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ottla.model.publishers import PUBLISHER_ID_MIN
from ottla.record.batch import BatchHeader
from ottla.simulation.watched import WatchedPartition
from ottla.storage.log.producer_state import Duplicate, ProducerStates

# ruff: noqa: SLF001 -- a mistake is made inside


class _RemembersOneRequest(ProducerStates):
    __slots__ = ()

    def check_all(self, headers: Sequence[BatchHeader]) -> list[Duplicate | None]:
        header = headers[0]
        known = self._producers.get(header.producer_id)
        if known is None or header.producer_id < PUBLISHER_ID_MIN:
            return super().check_all(headers)
        is_latest = header.base_sequence == known.batches[-1].first_sequence
        return super().check_all(headers) if is_latest else [None]


class AppendsOlderRepeats(WatchedPartition):
    """Recognises a repeat only of a publisher's latest request."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"]._state.producers.__class__ = _RemembersOneRequest
        super().__init__(**arguments)
