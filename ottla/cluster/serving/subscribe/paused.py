"""Keeps a subscription without a group between the polls of a client that reads a backlog.

A new subscription asks the leader of every partition, and decodes far more records than one
response holds. So the poll with the last response's position continues the same subscription, as a
stream would. This only saves work: any other poll opens a new one at its position.
"""

from typing import Final, NamedTuple

from ottla.cluster.api.access import Caller
from ottla.cluster.api.subscribe import SubscribeRequest
from ottla.cluster.serving.subscribe.plain import PlainSubscription
from ottla.model.limits import CHUNK_KEPT_MS

PAUSED_SUBSCRIPTIONS_MAX: Final = 100
"""More clients than this evict each other's records from the cache anyway."""

PAUSE_MAX_MS: Final = CHUNK_KEPT_MS
"""After this time, the records that were read ahead have left the cache."""


class _NextPoll(NamedTuple):
    caller: Caller
    topic: str
    read_uncommitted: bool
    position: str


class PausedSubscriptions:
    """One for a broker. They hold no records, and end for the same reasons as any other."""

    def __init__(self) -> None:
        self._paused: dict[_NextPoll, tuple[PlainSubscription, int]] = {}
        """With the time at which each expires, the oldest first."""

    def pause(self, subscription: PlainSubscription, position: str, now_ms: int) -> None:
        """Keep a subscription for the poll that continues from ``position``."""
        request = subscription.request
        poll = _NextPoll(subscription.caller, request.topic, request.read_uncommitted, position)
        if poll in self._paused:
            self._drop(poll)
        elif len(self._paused) == PAUSED_SUBSCRIPTIONS_MAX:
            self._drop(next(iter(self._paused)))
        self._paused[poll] = subscription, now_ms + PAUSE_MAX_MS

    def resume(self, caller: Caller, request: SubscribeRequest) -> PlainSubscription | None:
        """Take out the subscription that a poll continues, unless it has ended."""
        poll = _NextPoll(caller, request.topic, request.read_uncommitted, request.position)
        if request.group or poll not in self._paused:
            return None
        subscription, _ = self._paused.pop(poll)
        return subscription if subscription.failure is None else None

    def expire(self, now_ms: int) -> None:
        """Close those whose next poll has not come in time."""
        for poll, (_, expires_at_ms) in list(self._paused.items()):
            if expires_at_ms <= now_ms:
                self._drop(poll)

    def clear(self) -> None:
        """Close all."""
        for poll in list(self._paused):
            self._drop(poll)

    def _drop(self, poll: _NextPoll) -> None:
        subscription, _ = self._paused.pop(poll)
        subscription.close()
