"""A producer budget that evicts all the time, wherever the invariants hold even then."""

from collections.abc import Callable, Iterator, Sequence

from ottla.storage.log.producer_budget import LogProducers, ProducerBudget
from simulation.machines.machine import Machine


class EmptyProducerBudget(ProducerBudget):
    """Has no space for the producers that expire within a run, which write in transactions.

    The eviction of any other producer would rightly turn its retry into a duplicate.
    """

    def __init__(self, machine: Machine) -> None:
        super().__init__(0)
        self._expiration_ms = machine.settings.producer_expiration_ms

    def evict(self, logs: Sequence[LogProducers], wall_ms: Callable[[], int]) -> Iterator[None]:
        expiring = [log for log in logs if log.states.expiration_ms == self._expiration_ms]
        return super().evict(expiring, wall_ms)
