"""Administration of transactions."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.client.admin.lists import OnIncomplete, from_all_coordinators
from ottla.client.admin.session import AdminSession, SessionOwner
from ottla.client.coordinators import TransactionCoordinator
from ottla.grpc_common.mapping import value_of
from ottla.model.errors import (
    OttlaError,
    RequestTimedOutError,
    Result,
    TransactionalIdNotFoundError,
)
from ottla.model.ids import TopicPartition
from ottla.model.topic_names import TRANSACTION_STATE
from ottla.runtime.bounded_map import for_each
from ottla.v1 import transactions_pb2

ABORT_GRACE_MS: Final = 10_000
"""How long a transaction may outlast its timeout before it counts as hanging. A coordinator aborts
it within moments; one that has just taken over gives producers a few more seconds.
"""

TRANSACTIONS_AT_ONCE: Final = 16

TRANSACTION_TIMEOUT_S: Final = 5.0
"""The time that a list waits for a transaction's coordinator before it shows it as unavailable."""


@dataclass(frozen=True, slots=True)
class TransactionListing:
    """A transactional id in a list."""

    transactional_id: str
    producer_id: int
    state: str
    """``Ongoing``, ``PrepareCommit`` or ``PrepareAbort`` while a transaction is open; else
    ``CompleteCommit`` or ``CompleteAbort``, as the last one ended, or ``Empty``."""


@dataclass(frozen=True, slots=True)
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
