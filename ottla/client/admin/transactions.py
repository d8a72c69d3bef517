"""Administration of transactions."""

import asyncio
from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Final

from ottla.client.admin.lists import OnIncomplete, from_all_coordinators
from ottla.client.admin.session import AdminSession, SessionOwner, session_of
from ottla.client.coordinators import TransactionCoordinator
from ottla.common.grpc.mapping import value_of
from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import (
    OttlaError,
    RequestTimedOutError,
    Result,
    TransactionalIdNotFoundError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.model.wording import named, plural
from ottla.v1 import transactions_pb2

ABORT_GRACE_MS: Final = 10_000
"""How long a transaction may outlast its timeout before it counts as hanging. A coordinator aborts
it within moments; one that has just taken over gives producers a few more seconds.
"""

LONG_OPEN_MS: Final = 60_000
"""A transaction that is open for longer is reported. This is the default timeout of clients."""

OPEN_STATES: Final = ("Ongoing", "PrepareCommit", "PrepareAbort")

SEARCHED_MAX: Final = 1_000
"""The open transactions that are described to find those that block a partition."""

TRANSACTIONS_AT_ONCE: Final = 16

TRANSACTION_TIMEOUT_S: Final = 5.0
"""The time that a list waits for a transaction's coordinator before it shows it as unavailable."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionListing:
    """A transactional id in a list."""

    transactional_id: str
    producer_id: int
    state: str
    """``Ongoing``, ``PrepareCommit`` or ``PrepareAbort`` while a transaction is open; else
    ``CompleteCommit`` or ``CompleteAbort``, as the last one ended, or ``Empty``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionDescription:
    """A transactional id, and its transaction if one is open."""

    transactional_id: str
    producer_id: int
    producer_epoch: int
    state: str
    timeout_ms: int
    started_at_ms: int | None
    """Milliseconds since 1970; ``None``: no transaction is open."""
    partitions: Sequence[TopicPartition]
    """The partitions in the open transaction."""

    @property
    def identity(self) -> tuple[str, int, int, int | None]:
        """What distinguishes the open transaction from all others, also of the same producer."""
        return self.transactional_id, self.producer_id, self.producer_epoch, self.started_at_ms

    def is_long_open(self, now_ms: int) -> bool:
        """Whether it has blocked read_committed consumers for more than a minute."""
        return self.started_at_ms is not None and now_ms - self.started_at_ms > LONG_OPEN_MS

    def is_hanging(self, now_ms: int) -> bool:
        """Whether the transaction should have ended long ago.

        It blocks read_committed consumers, and ends once all its partitions have a leader.
        """
        if self.started_at_ms is None:
            return False
        return now_ms - self.started_at_ms > self.timeout_ms + ABORT_GRACE_MS


class TransactionAdmin(SessionOwner):
    """The methods of :class:`ottla.client.Admin` for transactions."""

    async def list_transactions(
        self,
        *,
        states: Iterable[str] = (),
        longer_than_ms: int = 0,
        on_incomplete: OnIncomplete = None,
    ) -> list[TransactionListing]:
        """Return the cluster's transactional ids, sorted.

        They can be filtered by Kafka's state names (``Ongoing``, ``Empty``...), and by how long
        their transaction has been open. Without a coordinator, it fails as :meth:`list_groups`.
        """
        answers = await from_all_coordinators(
            self._usable(),
            lambda connection: connection.transactions.List,
            transactions_pb2.ListTransactionsRequest(states=states, longer_than_ms=longer_than_ms),
            topic=TRANSACTION_STATE,
            on_incomplete=on_incomplete,
        )
        # Two brokers may both name an id whose coordinator is just changing.
        found = {
            each.transactional_id: value_of(TransactionListing, each)
            for answer in answers
            for each in answer.transactions
        }
        return [found[name] for name in sorted(found)]

    async def describe_transaction(self, transactional_id: str) -> TransactionDescription:
        """Return a transactional id with its transaction; raises TransactionalIdNotFoundError."""
        answer = await _coordinator(self._usable(), transactional_id).call(
            lambda connection: connection.transactions.Describe,
            transactions_pb2.DescribeTransactionRequest(transactional_id=transactional_id),
        )
        return TransactionDescription(
            transactional_id=answer.transactional_id,
            producer_id=answer.producer.producer_id,
            producer_epoch=answer.producer.producer_epoch,
            state=answer.state,
            timeout_ms=answer.timeout_ms,
            started_at_ms=None if answer.started_at_ms < 0 else answer.started_at_ms,
            partitions=[TopicPartition(each.topic, each.partition) for each in answer.partitions],
        )

    async def abort_transaction(self, transactional_id: str) -> None:
        """Abort the open transaction of a transactional id, and fence its producer.

        Errors: TransactionalIdNotFoundError.
        """
        await _coordinator(self._usable(), transactional_id).call(
            lambda connection: connection.transactions.Abort,
            transactions_pb2.AbortTransactionRequest(transactional_id=transactional_id),
        )


async def abort_described(admin: TransactionAdmin, transaction: TransactionDescription) -> None:
    """Abort this transaction; raises :exc:`InvalidTransactionStateError` if it has ended."""
    request = transactions_pb2.AbortTransactionRequest(
        transactional_id=transaction.transactional_id,
        producer=transactions_pb2.TransactionalProducer(
            producer_id=transaction.producer_id, producer_epoch=transaction.producer_epoch
        ),
        started_at_ms=transaction.started_at_ms,
    )
    await _coordinator(session_of(admin), transaction.transactional_id).call(
        lambda connection: connection.transactions.Abort, request
    )


type Awaited = TopicPartition | int
"""A partition in which a transaction is open, or the id of a transaction's producer."""


async def find_blocking(
    admin: TransactionAdmin, awaited: Collection[Awaited]
) -> list[TransactionDescription]:
    """Return the awaited transactions, as far as they can be seen in time."""
    with suppress(OttlaError, TimeoutError):
        async with asyncio.timeout(TRANSACTION_TIMEOUT_S):
            return open_in(await _open_transactions(admin), awaited) if awaited else []
    return []


async def _open_transactions(admin: TransactionAdmin) -> list[TransactionDescription]:
    list_open = partial(admin.list_transactions, states=OPEN_STATES, on_incomplete=lambda _: None)
    if len(listed := await list_open()) > SEARCHED_MAX:
        listed = await list_open(longer_than_ms=ABORT_GRACE_MS)
    names = [each.transactional_id for each in listed[:SEARCHED_MAX]]
    found = await describe_transactions(admin, names)
    return [each for each in found.values() if not isinstance(each, OttlaError)]


def open_in(
    transactions: Iterable[TransactionDescription], awaited: Iterable[Awaited]
) -> list[TransactionDescription]:
    """Return those of the transactions that are awaited, oldest first."""
    wanted = set(awaited)
    found = [it for it in transactions if not wanted.isdisjoint([it.producer_id, *it.partitions])]
    return sorted(found, key=lambda each: each.started_at_ms or 0)


def blocking_text(transactions: Sequence[TransactionDescription]) -> str:
    """Return the words that follow "waits for"; with no transactions, they are unknown."""
    if not transactions:
        return "an open transaction"
    names = named([each.transactional_id for each in transactions])
    return f"the open {plural(len(transactions), 'transaction')} of {names}"


async def describe_transactions(
    admin: TransactionAdmin, names: Sequence[str]
) -> dict[str, Result[TransactionDescription]]:
    """Return each transactional id or its error, leaving out those that have expired meanwhile."""

    async def described(name: str) -> Result[TransactionDescription]:
        try:
            async with asyncio.timeout(TRANSACTION_TIMEOUT_S):
                return await admin.describe_transaction(name)
        except TimeoutError:
            return RequestTimedOutError(f"the coordinator of transaction {name} does not respond")
        except OttlaError as error:
            return error

    results = await for_each(names, described, at_once=TRANSACTIONS_AT_ONCE)
    return {
        name: each
        for name, each in zip(names, results, strict=True)
        if not isinstance(each, TransactionalIdNotFoundError)
    }


def _coordinator(session: AdminSession, transactional_id: str) -> TransactionCoordinator:
    return TransactionCoordinator(
        transactional_id, session.connections, session.metadata, session.settings
    )
