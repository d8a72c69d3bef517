"""Planted bugs in coordinators, and in how leaders handle transactional records.

:mod:`simulation.faults.planted.catalogue` explains and lists all planted bugs.
"""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from operator import attrgetter
from typing import Any

from ottla.broker.wiring import BrokerParts
from ottla.cluster.api.transactions import Leadership, TransactionMarker
from ottla.cluster.coordination.transactions.markers import Leaderships, MarkerWriter
from ottla.cluster.coordination.transactions.transaction_markers import (
    BrokerTransactionMarkersService,
)
from ottla.cluster.replicas.partitions.partition import Partition
from ottla.common.record.batch import BatchHeader
from ottla.coordinator.consumer.members import ConsumerMembers
from ottla.coordinator.effects import Effects, Token
from ottla.coordinator.requests import CommitOffsets, GroupRequest
from ottla.coordinator.shard import GroupShard
from ottla.coordinator.transactions.metadata import IDLE, TransactionMetadata
from ottla.coordinator.transactions.requests import (
    EndTransaction,
    InitProducer,
    TransactionRequest,
)
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.ids import NO_OFFSET, Offset, TopicId
from ottla.model.replacing import replace
from ottla.model.transactions import TransactionState
from ottla.storage.log.log import PartitionLog
from ottla.storage.log.producer_state import ProducerStates
from ottla.storage.segment.transaction_index import AbortedTransaction
from simulation.machines.watched import WatchedPartition

# ruff: noqa: SLF001 -- a mistake is made inside


def _at_once(effects: Effects, token: Token) -> Effects:
    """Have the answer to a request not wait for the records that it is about."""
    effects.answers = [
        replace(answer, after_commit=answer.after_commit and answer.token != token)
        for answer in effects.answers
    ]
    return effects


# --- Coordinators of transactions ------------------------------------------------------


class DecidesWithoutReplicas(TransactionShard):
    """Says that a transaction is committed before its log does."""

    _just_ended: str | None = None

    def request(self, token: Token, request: TransactionRequest[Any], now_ms: int) -> Effects:
        effects = super().request(token, request, now_ms)
        if not isinstance(request, EndTransaction):
            return effects
        if effects.records:
            self._just_ended = request.transactional_id
        return _at_once(effects, token)

    def ended(self, token: Token, transactional_id: str) -> Effects:
        # A commit that waited for its markers would also wait for the log, and hide the fault.
        if transactional_id != self._just_ended:
            return super().ended(token, transactional_id)
        self._just_ended = None
        effects = Effects()
        effects.answer(token, None, after_commit=False)
        return effects


class ForgetsTheOutcome(TransactionShard):
    """Aborts what its predecessor has decided to commit."""

    def loaded(self, now_ms: int) -> Effects:
        for transactional_id, known in self._known.items():
            if known.state is TransactionState.PREPARE_COMMIT:
                self._known[transactional_id] = replace(known, state=TransactionState.PREPARE_ABORT)
        return super().loaded(now_ms)


class LeavesMarkersToPredecessor(TransactionShard):
    """Does not write the markers of what was decided before it was elected."""

    def loaded(self, now_ms: int) -> Effects:
        effects = super().loaded(now_ms)
        self._prepared.clear()
        return effects


class FencesNobody(TransactionShard):
    """Gives a producer's identity to its successor as it is."""

    def _init_producer(
        self,
        known: TransactionMetadata | None,
        request: InitProducer,
        now_ms: int,
        effects: Effects,
    ) -> object:
        if known is not None and known.state in IDLE:
            return known.identity
        return super()._init_producer(known, request, now_ms, effects)


class FencesAfterTimeout(TransactionShard):
    """Ends a producer whose transaction has timed out, as if it had a successor."""

    _is_ticking = False

    def tick(self, now_ms: int) -> Effects:
        self._is_ticking = True
        try:
            return super().tick(now_ms)
        finally:
            self._is_ticking = False

    def _change(
        self,
        transactional_id: str,
        metadata: TransactionMetadata | None,
        now_ms: int,
        effects: Effects,
    ) -> None:
        if self._is_ticking:
            metadata = self._known[transactional_id].fenced(now_ms=now_ms)
        super()._change(transactional_id, metadata, now_ms, effects)


# --- Markers ------------------------------------------------------------------------------


class _SkipsRepetitions(ProducerStates):
    __slots__ = ()

    def check_marker(self, producer_id: int, epoch: int, **marker: Any) -> bool:  # noqa: ANN401
        known = self._producers.get(producer_id)
        return super().check_marker(producer_id, epoch, **marker) and (
            known is None or epoch > known.epoch or known.transaction_first_offset != NO_OFFSET
        )


class _BelievesEverySender(BrokerTransactionMarkersService):
    def _check_sender(
        self, marker: TransactionMarker, partition: Partition, leadership: Leadership | None
    ) -> None:
        del marker, leadership
        partition.log.producer_states.__class__ = _SkipsRepetitions


def take_late_markers(parts: BrokerParts) -> None:
    """Skip a new coordinator's repetition of a marker, and so never learn of its epoch."""
    parts.coordinators.transactions.markers.__class__ = _BelievesEverySender


class _IgnoresElections(MarkerWriter):
    @asynccontextmanager
    async def _while_current(self, led: Leaderships) -> AsyncIterator[None]:
        del led
        yield


def wait_for_replaced_leaders(parts: BrokerParts) -> None:
    """Let a call with markers run into its timeout, although another broker leads by now."""
    parts.coordinators.transactions.writer.__class__ = _IgnoresElections


# --- Coordinators of groups ---------------------------------------------------------------


class DropsOffsetsOfTransactions(GroupShard):
    """Takes offsets in transactions, and forgets them."""

    def request(self, token: Token, request: GroupRequest[Any], now_ms: int) -> Effects:
        if isinstance(request, CommitOffsets) and request.transaction is not None:
            effects = Effects()
            effects.answer(token, [None] * len(request.offsets))
            return effects
        return super().request(token, request, now_ms)


class _EverythingIsFree(ConsumerMembers):
    def is_free(self, topic_id: TopicId, partition: int) -> bool:
        del topic_id, partition
        return True


class TakesWhatIsInUse(GroupShard):
    """Gives partitions away before their members have given them up."""

    def request(self, token: Token, request: GroupRequest[Any], now_ms: int) -> Effects:
        for group in self._groups.consumers():
            group._members.__class__ = _EverythingIsFree
        return super().request(token, request, now_ms)


class CommitsWithoutReplicas(GroupShard):
    """Says that offsets are committed before its log does."""

    def request(self, token: Token, request: GroupRequest[Any], now_ms: int) -> Effects:
        return _at_once(super().request(token, request, now_ms), token)


# --- Logs -----------------------------------------------------------------------------------


class _WithoutLastStableOffset(PartitionLog):
    __slots__ = ()

    def last_stable_offset(self, high_watermark: Offset) -> Offset:
        return high_watermark


class _WithoutAborted(PartitionLog):
    __slots__ = ()

    def cached_aborted_transactions(
        self, *, start_offset: Offset, end_offset: Offset
    ) -> list[AbortedTransaction] | None:
        del start_offset, end_offset
        return []


class _WithLongerAborted(PartitionLog):
    __slots__ = ()

    def cached_aborted_transactions(
        self, *, start_offset: Offset, end_offset: Offset
    ) -> list[AbortedTransaction] | None:
        log_end = self.log_end_offset
        longer: list[AbortedTransaction] = []
        ends: dict[int, int] = {}
        every = self.aborted_transactions(start_offset=self.log_start_offset, end_offset=log_end)
        for each in sorted(every, key=attrgetter("last_offset")):
            first_offset = ends.get(each.producer_id, 0)
            ends[each.producer_id] = each.last_offset + 1
            if first_offset < end_offset and each.last_offset >= start_offset:
                longer.append(each._replace(first_offset=first_offset))
        return longer


class _RecognisesNothing(ProducerStates):
    __slots__ = ()

    def check(self, header: BatchHeader, *, previous: BatchHeader | None = None) -> None:
        del header, previous


class AppendsRetries(WatchedPartition):
    """Appends a batch again that a producer has sent again."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"].producer_states.__class__ = _RecognisesNothing
        super().__init__(**arguments)


class ShowsOpenTransactions(WatchedPartition):
    """Lets readers of committed records read up to the high watermark."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"].__class__ = _WithoutLastStableOffset
        super().__init__(**arguments)


class ShowsAbortedTransactions(WatchedPartition):
    """Sends readers no list of aborted transactions."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"].__class__ = _WithoutAborted
        super().__init__(**arguments)


class HidesTooMuch(WatchedPartition):
    """Lets readers skip what a producer wrote before the transaction that it aborted."""

    def __init__(self, **arguments: Any) -> None:  # noqa: ANN401 -- passed through
        arguments["log"].__class__ = _WithLongerAborted
        super().__init__(**arguments)
