"""A coordinator of transactions with its log and a clock, all in memory and at once."""

from typing import Any

from ottla.common.config.brokers.transaction_settings import TransactionSettings
from ottla.coordinator.effects import Effects, Token
from ottla.coordinator.transactions.requests import (
    AddPartitions,
    CompleteTransaction,
    DescribeTransaction,
    EndTransaction,
    InitProducer,
    PreparedTransaction,
    PreparedTransactions,
    TransactionRequest,
)
from ottla.coordinator.transactions.shard import TransactionShard
from ottla.model.errors import OttlaError
from ottla.model.ids import ProducerId, TopicPartition
from ottla.model.transactions import ProducerIdentity, TransactionState

FIRST_ID = 1_000
MINUTE_MS = 60_000
WEB = TopicPartition("web", 0)
PAY = TopicPartition("pay", 3)


class Coordinator:
    """What a broker is to the machine: all is committed as soon as it is appended."""

    def __init__(self, settings: TransactionSettings | None = None, memory=None) -> None:
        self.settings = settings or TransactionSettings()
        self.now_ms = 1_700_000_000_000
        self.log: list[tuple[bytes, bytes | None]] = []
        self.answers: dict[Token, Any] = {}
        self._tokens = 0
        self._next_id = FIRST_ID
        self.shard = TransactionShard(self.settings, memory=memory)
        self.perform(self.shard.loaded(self.now_ms))

    def perform(self, effects: Effects) -> None:
        self.log += [(record.key, record.value) for record in effects.records]
        self.answers |= {answer.token: answer.value for answer in effects.answers}

    def fail_over(self) -> None:
        """Let another broker read the log, compacted as it may be."""
        self.shard = TransactionShard(self.settings)
        for key, value in dict(self.log).items():
            self.shard.replay(key, value)
        self.perform(self.shard.loaded(self.now_ms))

    def wait(self, time_ms: int) -> None:
        """Let time pass, and what is due happen."""
        self.now_ms += time_ms
        while (deadline_ms := self.shard.deadline_ms()) is not None and deadline_ms <= self.now_ms:
            self.perform(self.shard.tick(self.now_ms))

    def submit[T](self, request: TransactionRequest[T]) -> T:
        token = self._new_token()
        self.perform(self.shard.request(token, request, self.now_ms))
        answer = self.answers.pop(token)
        if isinstance(answer, OttlaError):
            raise answer
        return answer

    def _new_token(self) -> Token:
        self._tokens += 1
        return Token(self._tokens)

    def _fresh_id(self) -> ProducerId:
        self._next_id += 1
        return ProducerId(self._next_id - 1)

    # --- As producers ask ---

    def init(
        self,
        transactional_id: str = "payments",
        *,
        current: ProducerIdentity | None = None,
        timeout_ms: int = MINUTE_MS,
    ) -> ProducerIdentity:
        def request(fresh_id: ProducerId | None) -> InitProducer:
            return InitProducer(
                transactional_id=transactional_id,
                timeout_ms=timeout_ms,
                current=current,
                fresh_id=fresh_id,
            )

        producer = self.submit(request(None)) or self.submit(request(self._fresh_id()))
        assert producer is not None
        return producer

    def add(
        self,
        producer: ProducerIdentity,
        *partitions: TopicPartition,
        transactional_id: str = "payments",
    ) -> None:
        self.submit(
            AddPartitions(
                transactional_id=transactional_id,
                producer=producer,
                partitions=frozenset(partitions or {WEB}),
            )
        )

    def end(
        self,
        producer: ProducerIdentity,
        *,
        commit: bool = True,
        raise_epoch: bool = False,
        transactional_id: str = "payments",
    ) -> ProducerIdentity:
        def request(fresh_id: ProducerId | None) -> EndTransaction:
            return EndTransaction(
                transactional_id=transactional_id,
                producer=producer,
                commit=commit,
                raise_epoch=raise_epoch,
                fresh_id=fresh_id,
            )

        following = self.submit(request(None)) or self.submit(request(self._fresh_id()))
        assert following is not None
        return following

    # --- As those who write markers ask ---

    def prepared(self, position: int = 0) -> PreparedTransactions | None:
        """What is prepared after a position, if anything is."""
        token = self._new_token()
        self.perform(self.shard.prepared_after(token, position))
        if token not in self.answers:
            self.shard.cancel(token)
            return None
        answer: PreparedTransactions = self.answers.pop(token)
        return answer

    def complete(self, transaction: PreparedTransaction) -> None:
        self.submit(
            CompleteTransaction(
                transactional_id=transaction.transactional_id, producer=transaction.producer
            )
        )

    def complete_all(self) -> None:
        prepared = self.prepared()
        for transaction in prepared.transactions if prepared else ():
            self.complete(transaction)

    def state(self, transactional_id: str = "payments") -> TransactionState:
        return self.submit(DescribeTransaction(transactional_id=transactional_id)).state
