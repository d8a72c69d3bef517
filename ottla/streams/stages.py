"""The base of windows and joins: steps that keep records in state until their time has come.

A stage's *watermark* is the timestamp before which it expects no more records. It trails
:class:`~ottla.streams.progress.Progress`, and the watermarks of the stages that feed it.
Between two records, a stage passes on what is due, in the open transaction.
"""

import logging
import sys
import time
from abc import abstractmethod
from collections.abc import Callable, Mapping, Sequence
from contextvars import ContextVar
from typing import Any, Final

import msgspec
from quixstreams.context import copy_context, message_context, set_message_context
from quixstreams.core.stream import StreamFunction, VoidExecutor
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.models import Row
from quixstreams.models.messagecontext import MessageContext

from ottla.streams.progress import Mark, Watermark
from ottla.streams.traced_state import OWN_FAMILY

_log = logging.getLogger(__name__)

UNDER_WAY_MS: Final = 5_000
"""So long after its timestamp may a record arrive: its producer gathers a batch, or tries again
because a broker has died. What comes later needs the window's ``grace_ms``."""

OWN_STATE: Final[dict[str, Any]] = {"prefix": b"", "cf_name": OWN_FAMILY}
"""The place in a store for values that belong to no key."""

_input_partition: Final[ContextVar[str]] = ContextVar("input_partition", default="")


def input_partition() -> str:
    """Return the input partition of the current record, also after a repartition topic."""
    context = message_context()
    return _input_partition.get() or f"{context.topic}/{context.partition}"


def set_input_partition(name: str) -> None:
    """Name the input partition of the current record."""
    _input_partition.set(name)


def header_list(headers: Any) -> list[tuple[str, Any]]:
    """Return a record's headers, which may be a mapping or ``None``, as pairs."""
    return list(headers.items() if isinstance(headers, Mapping) else headers or ())


def now_ms() -> int:
    """Return the time of day."""
    return time.time_ns() // 1_000_000


class Stage[MemoryT](StreamFunction):
    """A step of a stream with a store. Its memory of a partition can be rebuilt from the store."""

    expand = True

    def __init__(self, frame: StreamingDataFrame, store_name: str) -> None:
        super().__init__(self.receive)
        self.frame = frame
        self.name = f"{frame.stream_id}/{store_name}"
        self.upstream: Sequence[Stage[Any]] = ()
        self.row_stages: Sequence[Stage[Any]] = ()
        """Of a join, the stages that its other side passes through."""
        self.announces_to: str | None = None
        """The topic for its watermarks, if it feeds another stage."""
        self.on_error: Callable[[Exception, Row, logging.Logger], bool] = lambda *_: False
        self.mark = Mark()
        self.watermark = Watermark()
        self.store_name = store_name
        self._memories: dict[Any, MemoryT] = {}
        self._turns: dict[Any, int] = {}
        """Of each partition of the store, the number of the last turn that changed it."""

    def get_executor(self, *child_executors: VoidExecutor) -> VoidExecutor:
        """Remember what comes after the stage."""
        self._next = self._resolve_branching(*child_executors)
        return self.receive

    @abstractmethod
    def receive(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:
        """Process a record."""

    @abstractmethod
    def is_waiting(self) -> bool:
        """Return whether results will follow within seconds, even without further records."""

    @abstractmethod
    def _new_memory(self) -> MemoryT: ...

    @abstractmethod
    def _pass_on_due(self, memory: MemoryT, deadline_s: float) -> Watermark | None:
        """Return the watermark of the results, or ``None`` if the deadline came first."""

    def take_turn(self, mark: Mark, deadline_s: float) -> bool:
        """Pass on what is due in all partitions; return whether that was finished."""
        self.mark = mark
        announced = self.announced_by(self.upstream)
        self.watermark = Watermark(
            min(mark.until_ms - UNDER_WAY_MS, announced.timestamp_ms),
            min(mark.until_ms, announced.until_ms),
        )
        partitions = self._partitions()
        held = set(partitions.values())
        self._memories = {each: self._memories[each] for each in held & self._memories.keys()}
        self._turns = {each: self._turns[each] for each in held & self._turns.keys()}
        finished = [copy_context().run(self._turn, each, deadline_s) for each in partitions]
        return all(finished)

    def announced_by(self, stages: Sequence[Stage[Any]]) -> Watermark:
        """Return how far the results of all these stages are processed."""
        watermarks = [
            self.mark.watermarks.get(f"{stage.name}/{partition}", Watermark())
            for stage in stages
            for partition in range(stage.frame.topics[0].broker_config.num_partitions)
        ]
        return Watermark(
            min((each.timestamp_ms for each in watermarks), default=sys.maxsize),
            min((each.until_ms for each in watermarks), default=sys.maxsize),
        )

    def _turn(self, partition: int, deadline_s: float) -> bool:
        set_message_context(MessageContext(self.frame.topics[0].name, partition, offset=0, size=0))
        transaction, stored = self._transaction(), self._partitions()[partition]
        turn = transaction.get(b"turn", default=0, **OWN_STATE)
        if self._turns.get(stored, turn) != turn:  # a sink failed, and the checkpoint was dropped
            self._memories.pop(stored, None)
        watermark = self._pass_on_due(self._memory(), deadline_s)
        announces = watermark is not None and self.announces_to is not None
        if announces:
            self.frame.processing_context.producer.produce(
                self.announces_to, msgspec.json.encode(watermark), f"{self.name}/{partition}"
            )
        if announces or transaction.changed:  # only a checkpoint with changes is committed
            turn += 1
            transaction.set(b"turn", turn, **OWN_STATE)
        self._turns[stored] = turn
        return watermark is not None

    def _pass_on(self, value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:
        """Run the rest of the stream for a result that no current record has caused."""
        try:
            self._next(value, key, timestamp_ms, headers)
        except Exception as error:
            row = Row(value, key, timestamp_ms, message_context(), headers)
            if not self.on_error(error, row, _log):
                raise

    def _partitions(self) -> dict[int, Any]:
        manager = self.frame.processing_context.state_manager
        partitions: dict[int, Any] = manager.get_store(
            self.frame.stream_id, self.store_name
        ).partitions
        return partitions

    def _transaction(self) -> Any:
        return self.frame.processing_context.checkpoint.get_store_transaction(
            self.frame.stream_id, message_context().partition, self.store_name
        )

    def _memory(self) -> MemoryT:
        stored = self._partitions()[message_context().partition]
        if stored not in self._memories:
            self._memories[stored] = self._new_memory()
        return self._memories[stored]
