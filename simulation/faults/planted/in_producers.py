"""A planted bug of idempotent producers."""

from typing import Any

from ottla.storage.log.producer_state import ProducerStates, _Producer
from simulation.machines.watched import WatchedPartition


class _KnowsEveryProducer(ProducerStates):
    __slots__ = ()

    def _set_producers(self, producers: dict[int, _Producer]) -> None:
        super()._set_producers(producers)
        self.knows = lambda _: True


class AcceptsAnyFirstBatch(WatchedPartition):
    """Appends the batch of an unknown producer, whatever was rejected before it."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        states = arguments["log"].producer_states
        states.__class__, states.knows = _KnowsEveryProducer, lambda _: True
        super().__init__(**arguments)
