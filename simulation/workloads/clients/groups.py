"""Consumers that commit offsets, each in its own group.

Every later coordinator must know the commits that an earlier one acknowledged. A commit that got no
response may still be applied, even after a later commit, so from then on its offset is as valid as
the last acknowledged one.
"""

from collections.abc import Callable
from typing import Any, Final

from ottla.coordinator.requests import CommitOffsets, FetchOffsets, GroupRequest, OffsetToCommit
from ottla.model.errors import OttlaError, RetriableError
from ottla.model.ids import NO_OFFSET, BrokerId, Offset, TopicPartition
from simulation.machines.network import Network
from simulation.workloads.clients.conversation import AskCoordinator, AskGroup
from simulation.workloads.clients.producers_consumers import (
    CALL_TIMEOUT_MS,
    RETRY_MAX_MS,
    RETRY_MIN_MS,
    Client,
)
from simulation.world import Violation, World

READS: Final = 1 / 3
"""How often it reads what is committed, instead of committing more."""


class SimulatedCommitter(Client):
    """Commits 1, 2, 3 and so on for a partition, and reads now and then what is committed."""

    def __init__(
        self,
        world: World,
        network: Network,
        number: int,
        brokers: list[int],
        *,
        partition: TopicPartition,
        pause_max_ms: int,
    ) -> None:
        """Be ready to commit."""
        super().__init__(world, network, number, brokers)
        self._group = f"group{number}"
        self._partition = partition
        self._pause_max_ms = pause_max_ms
        self._coordinator: BrokerId | None = None
        self._committed = NO_OFFSET
        self._in_doubt: set[int] = set()
        self.sending = True
        """Set to false, it reads once more, and ends."""
        self.is_done = False
        """Whether it has."""

    def start(self) -> None:
        """Begin."""
        self._pause(1, self._pause_max_ms)

    def _pause(self, least_ms: int, most_ms: int) -> None:
        self.after(self.world.between(least_ms, most_ms), "group", self._go_on)

    def _go_on(self) -> None:
        if self._coordinator is None:
            self._find_coordinator()
        elif not self.sending or self.world.chance(READS):
            self._read()
        else:
            self._commit()

    def _again(self) -> None:
        self._coordinator = None
        self._pause(RETRY_MIN_MS, RETRY_MAX_MS)

    def _find_coordinator(self) -> None:
        def replied(answer: object | None) -> None:
            if isinstance(answer, int):
                self._coordinator = BrokerId(answer)
                self._go_on()
            else:
                assert answer is None or isinstance(answer, RetriableError), answer
                self._again()

        broker = self.world.random.choice(self._brokers)
        request = AskCoordinator(self._group)
        self._network.call(self, broker, request, replied=replied, timeout_ms=CALL_TIMEOUT_MS)

    def _submit(self, request: GroupRequest[Any], replied: Callable[[object | None], None]) -> None:
        assert self._coordinator is not None
        self._network.call(
            self,
            self._coordinator,
            AskGroup(request),
            replied=replied,
            timeout_ms=CALL_TIMEOUT_MS,
        )

    def _commit(self) -> None:
        offset = Offset(max(0, self._committed) + 1)
        request = CommitOffsets(
            group_id=self._group,
            offsets=[OffsetToCommit(topic_partition=self._partition, offset=offset)],
        )

        def replied(answer: object | None) -> None:
            error = answer[0] if isinstance(answer, list | tuple) else answer
            if isinstance(answer, list | tuple) and error is None:
                self._committed = offset
                self._pause(1, self._pause_max_ms)
                return
            assert error is None or isinstance(error, RetriableError), error
            # Who stops to coordinate may have written it, and says only that it stopped.
            self._in_doubt.add(offset)
            self._again()

        self._submit(request, replied)

    def _read(self) -> None:
        request = FetchOffsets(group_id=self._group, partitions=[self._partition])

        def replied(answer: object | None) -> None:
            if not isinstance(answer, list | tuple) or answer[0].error is not None:
                assert answer is None or isinstance(answer, OttlaError | list | tuple), answer
                self._again()
                return
            (found,) = answer
            if found.offset != self._committed and found.offset not in self._in_doubt:
                raise Violation(
                    "CommittedOffsetIsKept",
                    f"{self._group} has committed {self._committed} for {self._partition}, and "
                    f"reads {found.offset}; in doubt are {sorted(self._in_doubt)}",
                )
            self.is_done = not self.sending
            if not self.is_done:
                self._pause(1, self._pause_max_ms)

        self._submit(request, replied)
