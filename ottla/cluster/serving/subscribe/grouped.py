"""What subscriptions with a group have in common: a member, acknowledgements and their deadline.

However it ends, such a subscription stores what was acknowledged and leaves its group, so that its
successor starts at once.
"""

import asyncio
from abc import abstractmethod
from collections.abc import Hashable, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from ottla.cluster.api.subscribe import (
    ACK_IDS_MAX,
    Acknowledgements,
    DeliveredRecords,
    Delivery,
    SubscribeRequest,
)
from ottla.cluster.serving.subscribe.calls import Leave, Member
from ottla.cluster.serving.subscribe.ledger import Ledger, Run
from ottla.cluster.serving.subscribe.options import Outcome, outcomes_by_subscription
from ottla.cluster.serving.subscribe.subscription import BaseSubscription, Shared
from ottla.common.record.subscription_ids import GroupPosition
from ottla.common.runtime.deadline_timer import DeadlineTimer
from ottla.common.runtime.weak_calls import weakly
from ottla.model.errors import (
    BrokerNotAvailableError,
    InvalidRequestError,
    OttlaError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
)
from ottla.model.image import TopicImage
from ottla.model.share_delivery import AcknowledgeType

STORE_TIMEOUT_MS: Final = 8_000
"""The timeout for storing acknowledgements that a client waits for, and for leaving the group. It
outlasts a failover."""

UNCONFIRMED_MAX: Final = 2 * ACK_IDS_MAX
"""Acknowledgement ids whose confirmation the client has asked for, and not received yet."""


class Identity(NamedTuple):
    """The names of a new subscription."""

    subscription_id: str
    member_id: str


class GroupSubscription[Lane: Hashable](BaseSubscription):
    """A member of a group."""

    def __init__(
        self, shared: Shared, request: SubscribeRequest, topic: TopicImage, identity: Identity
    ) -> None:
        super().__init__(shared, request, topic)
        self.id: Final = identity.subscription_id
        self.member = Member(
            group_id=request.group,
            member_id=identity.member_id,
            epoch=0,
            topic=topic.name,
            topic_id=topic.topic_id,
            client_id=request.client_id or "ottla-subscriber",
            client_host=self.caller.host,
            rebalance_timeout_ms=request.ack_timeout_ms + 2 * STORE_TIMEOUT_MS,
        )
        self.leaving: asyncio.Task[None] | None = None
        self.is_finishing = False
        """Whether the client has asked for an orderly end."""
        self.idle_timeout_ms = 0
        """The idle time after which a polled subscription is closed; 0 if it is not polled."""
        self.is_busy_with_records = False
        """Whether it is not idle while its client has unacknowledged records."""
        self._used_at_ms = self.opened_at_ms
        self._ledger: Ledger[Lane] = Ledger(
            window=request.max_unacknowledged,
            ack_timeout_ms=request.ack_timeout_ms,
            budget=shared.ledgers,
        )
        self._timer = DeadlineTimer(shared.clock, weakly(self, GroupSubscription._tick))
        self._has_joined = False
        self._expired_ack_ids: list[str] = []
        self._stored_ack_ids: list[str] = []
        self._unconfirmed: list[Outcome] = []
        self._confirming: asyncio.Task[None] | None = None

    @abstractmethod
    async def _be_member(self) -> None:
        """Join, and stay in the group."""

    @abstractmethod
    def _settled(
        self, runs: Sequence[tuple[Run[Lane], AcknowledgeType]], given: Acknowledgements
    ) -> None:
        """Begin to store outcomes."""

    @abstractmethod
    async def _stored(self) -> None:
        """Wait until all outcomes so far are stored or have expired."""

    @abstractmethod
    def rewind(self, number: int) -> None:
        """Deliver the unacknowledged records from ``number`` on again."""

    @abstractmethod
    def _advance(self, now_ms: int) -> None:
        """Do what is due, and set the timer for the rest."""

    async def open(self) -> None:
        self._spawn(self._be_member())
        while not self._has_joined:
            self.check()
            await self._next_wake()

    def joined(self) -> None:
        """Note that the coordinator has accepted the member."""
        self._has_joined = True
        self.wake()

    def used(self) -> None:
        """Restart the idle time of a subscription that is polled."""
        self._used_at_ms = self._shared.clock.now_ms()
        if self.idle_timeout_ms and self.failure is None:
            self._timer.ring_by(self._used_at_ms + self.idle_timeout_ms)

    def acknowledge(self, acknowledgements: Acknowledgements) -> None:
        by_subscription = outcomes_by_subscription(acknowledgements)
        own = by_subscription.pop(self.id, [])
        if acknowledgements.confirms:
            self._check_unconfirmed(len(own))
            self._unconfirmed += own
        self.apply(own, acknowledgements)
        self._confirm_soon()
        expired = [] if acknowledgements.confirms else self.expired(own)
        expired += (each.ack_id for others in by_subscription.values() for each in others)
        if expired:
            self._expired_ack_ids += expired[: max(0, ACK_IDS_MAX - len(self._expired_ack_ids))]
            self.wake()

    def _check_unconfirmed(self, count: int) -> None:
        waiting = len(self._unconfirmed) + len(self._stored_ack_ids) + len(self._expired_ack_ids)
        if waiting + count > UNCONFIRMED_MAX:
            raise ThrottlingQuotaExceededError(
                f"{waiting} acknowledgements await their confirmation, and the limit is "
                f"{UNCONFIRMED_MAX}; read the responses, and acknowledge the oldest record"
            )

    def _confirm_soon(self) -> None:
        if self._unconfirmed and (self._confirming is None or self._confirming.done()):
            self._confirming = self._spawn(self._confirm())

    async def _confirm(self) -> None:
        """Report the outcomes that can be stored, until none of those is left."""
        while True:
            end = self._storable_end()
            if not (due := [each for each in self._unconfirmed if each.end_number <= end]):
                return
            await self.store()
            reported, expired = set(due), self.expired(due)
            self._unconfirmed = [each for each in self._unconfirmed if each not in reported]
            self._expired_ack_ids += expired
            self._stored_ack_ids += sorted({each.ack_id for each in due}.difference(expired))
            self.wake()

    def _storable_end(self) -> int:
        """A consumer group stores only the offset of its first unacknowledged record."""
        runs = self._ledger.runs
        return runs[0].first_number if runs and not self.request.queue else self._ledger.next_number

    def apply(self, outcomes: Sequence[Outcome], given: Acknowledgements) -> None:
        """Apply this subscription's outcomes; raise :exc:`InvalidRequestError` and apply none."""
        for ack_id, _, end_number, outcome_type in outcomes:
            if end_number > self._ledger.next_number:
                raise InvalidRequestError(
                    f"{ack_id!r} acknowledges records that were never delivered; send ids unchanged"
                )
            if outcome_type is not AcknowledgeType.ACCEPT and not self.request.queue:
                raise InvalidRequestError(
                    "only a queue can retry, reject or give back records; to get unacknowledged "
                    "records again, subscribe again"
                )
        self.check()
        now_ms, settle = self._shared.clock.now_ms(), self._ledger.settle
        runs = [
            (run, outcome_type)
            for _, first_number, end_number, outcome_type in outcomes
            for run in settle(first_number, end_number, now_ms)
        ]
        self.used()
        if runs:
            self._settled(runs, given)
            self.wake()

    def expired(self, outcomes: Sequence[Outcome]) -> list[str]:
        """Return the ids of the outcomes that did not count."""
        has_expired = self._ledger.has_expired
        return [one.ack_id for one in outcomes if has_expired(one.first_number, one.end_number)]

    async def store(self) -> None:
        """Wait until the outcomes are stored; raise a retriable error if that takes too long."""
        try:
            async with asyncio.timeout(STORE_TIMEOUT_MS / 1000):
                await self._stored()
        except TimeoutError:
            raise RequestTimedOutError(
                f"the acknowledgements were not stored within {STORE_TIMEOUT_MS} ms; their records "
                "may be delivered again"
            ) from None

    async def finish(self) -> None:
        try:
            self.check()
            self.is_finishing = True
            await self.store()
        finally:
            self.close()
        assert self.leaving is not None
        await asyncio.wait([self.leaving])

    def delivery(self, parts: Sequence[DeliveredRecords] = ()) -> Delivery:
        expired, self._expired_ack_ids = self._expired_ack_ids, []
        stored, self._stored_ack_ids = self._stored_ack_ids, []
        number = self._ledger.next_number
        self._timer.ring_by(self._ledger.deadline_ms)
        return Delivery(
            parts=parts,
            position=str(GroupPosition(self.id, number)),
            subscription_id=self.id,
            first_number=number - sum(len(part.records) for part in parts),
            expired_ack_ids=expired,
            stored_ack_ids=stored,
        )

    def _records_allowed(self) -> int:
        """Return how many more records the window and the broker's memory allow."""
        return min(self._ledger.room, self._shared.ledgers.room(len(self._ledger.runs), self.wake))

    def _has_news(self) -> bool:
        return bool(self._expired_ack_ids or self._stored_ack_ids)

    def _tick(self) -> None:
        if self.failure is not None:
            return
        now_ms, deadline_ms = self._shared.clock.now_ms(), self._ledger.deadline_ms
        if self.is_receiving or (self.is_busy_with_records and deadline_ms is not None):
            self._used_at_ms = now_ms
        if deadline_ms is not None and deadline_ms <= now_ms:
            self.end(
                RequestTimedOutError(
                    f"a record was not acknowledged within {self.request.ack_timeout_ms} ms; "
                    "acknowledge every record, or raise ack_timeout_ms, and subscribe again"
                )
            )
        elif self.idle_timeout_ms and self._used_at_ms + self.idle_timeout_ms <= now_ms:
            self.close()
        else:
            self._timer.ring_by(deadline_ms)
            if self.idle_timeout_ms:
                self._timer.ring_by(self._used_at_ms + self.idle_timeout_ms)
            self._advance(now_ms)

    def _stop(self) -> None:
        self._timer.stop()
        self._shared.ledgers.forget(self.wake)
        self._ledger.close()
        self.leaving = self._shared.tasks.run("subscription leaving", self._leave())

    async def _leave(self) -> None:
        with suppress(OttlaError):
            await self.store()
        self._left()
        if self.member.member_id:
            with suppress(OttlaError, TimeoutError):
                async with asyncio.timeout(STORE_TIMEOUT_MS / 1000):
                    leave = Leave(self.member, self.request.queue)
                    await self._shared.peers.at_coordinator(self.request.group, leave)

    @abstractmethod
    def _left(self) -> None:
        """Give up what is still held, now that nothing more is stored."""

    def _unavailable(self, error: OttlaError) -> OttlaError:
        return BrokerNotAvailableError(
            f"group {self.request.group!r} did not accept a commit ({error}); subscribe again"
        )
