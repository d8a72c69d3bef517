"""Quix Streams' joins of two streams, whose results have the origins of both their records."""

# ruff: noqa: ANN401, SLF001 -- Quix Streams has no public hooks for this

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from quixstreams.core.stream import StreamFunction, VoidExecutor
from quixstreams.dataframe import StreamingDataFrame
from quixstreams.dataframe.joins.join_asof import AsOfJoin
from quixstreams.dataframe.joins.join_interval import IntervalJoin, drop_headers
from quixstreams.state.serialization import append_integer

from ottla.streams.lineage import Lineage, current_trace, tracing
from ottla.streams.traced_state import tracer_of

type _Results = Iterable[tuple[Any, Callable[[], Lineage]]]


def joined_lineage(value: object, transaction: Any, key: bytes | None) -> Callable[[], Lineage]:
    """Return how to find the lineage of the current record with a stored one, if it has one."""
    trace = current_trace()

    def find() -> Lineage:
        own = trace.lineage_of(value)
        return own if key is None else own.joined(tracer_of(transaction).lineage_of_copy(key))

    return find


class LatestJoin(AsOfJoin):
    """A left join with the latest record of the other side that is not later."""

    def _prepare_join(
        self, left: StreamingDataFrame, right: StreamingDataFrame
    ) -> StreamingDataFrame:
        self._register_store(right, keep_duplicates=False)

        def pair(value: Any, key: Any, timestamp_ms: int) -> _Results:
            transaction = self._get_transaction(right)
            partner = transaction.get_latest(timestamp_ms, key) or None
            stored = partner and _latest_key(transaction, timestamp_ms, key)
            return [(self._merger(value, partner), joined_lineage(value, transaction, stored))]

        def store(value: Any, key: Any, timestamp_ms: int, _: Any) -> None:
            self._get_transaction(right).set_for_timestamp(timestamp_ms, value, key)

        stored = right.update(store, metadata=True).filter(lambda _: False)
        return _paired(left, pair).concat(stored)


class UnorderedIntervalJoin(IntervalJoin):
    """Quix Streams' interval join looks only back in time; this one looks both ways."""

    def _prepare_join(
        self, left: StreamingDataFrame, right: StreamingDataFrame
    ) -> StreamingDataFrame:
        self._register_store(left, keep_duplicates=True)
        self._register_store(right, keep_duplicates=True)

        def side(own: StreamingDataFrame, other: StreamingDataFrame, name: str) -> Any:
            step = 1 if name == "left" else -1
            before_ms, after_ms = (self._backward_ms, self._forward_ms)[::step]

            def pair(value: Any, key: Any, timestamp_ms: int) -> _Results:
                self._get_transaction(own).set_for_timestamp(timestamp_ms, value, key)
                theirs = self._get_transaction(other)
                bounds = timestamp_ms - before_ms, timestamp_ms + after_ms + 1
                items = theirs._get_items(*bounds, theirs._ensure_bytes(key))
                partners = [(stored, theirs._deserialize_value(each)) for stored, each in items]
                if not partners and self._how in (name, "outer"):
                    partners = [(None, None)]
                return [
                    (self._merger(*(value, partner)[::step]), joined_lineage(value, theirs, stored))
                    for stored, partner in partners
                ]

            return _paired(own.set_headers(drop_headers), pair)

        return side(left, right, "left").concat(side(right, left, "right"))


class _Pairing(StreamFunction):
    """Passes on each result of a function with a trace of its own."""

    expand = True

    def get_executor(self, *child_executors: VoidExecutor) -> VoidExecutor:
        following = self._resolve_branching(*child_executors)

        def execute(value: Any, key: Any, timestamp_ms: int, headers: Any) -> None:
            for result, find_lineage in self.func(value, key, timestamp_ms):
                with tracing(find_lineage):
                    following(result, key, timestamp_ms, headers)

        return execute


def _paired(frame: StreamingDataFrame, pair: Callable[..., _Results]) -> StreamingDataFrame:
    return frame.__dataframe_clone__(stream=frame.stream.add_function(_Pairing(pair)))


def _latest_key(transaction: Any, timestamp_ms: int, key: Any) -> bytes:
    """Return where ``get_latest`` has found its value."""
    prefix, cache = transaction._ensure_bytes(key), transaction._update_cache
    start, end = append_integer(prefix, 0), append_integer(prefix, timestamp_ms + 1)
    stored: Iterator[tuple[bytes, bytes]] = transaction._partition.iter_items(
        start, end, backwards=True
    )
    latest = next((each for each, _ in stored if each not in cache.get_deletes()), start)
    return max([latest, *(each for each in cache.get_updates().get(prefix, ()) if each < end)])
