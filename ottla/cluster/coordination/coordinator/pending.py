"""Requests that wait on a shard, for a response or for a member to change.

One :class:`WaitingRequests` bounds the waiting requests of the whole broker. Each shard has its own
:class:`Waiting`, which lasts as long as its state machine.
"""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from ottla.coordinator.effects import Answer, Token
from ottla.coordinator.requests import CommitOffsets, GroupRequest, JoinGroup, SyncGroup
from ottla.model.errors import CoordinatorNotAvailableError, InvalidRequestError, OttlaError
from ottla.model.limits import MIB

GROUP_REQUESTS_WAITING_MAX: Final = 20_000
"""Group requests that may wait for a response in one broker, mostly members that wait for the rest
of their group: about 40 MB with their futures.
"""

GROUP_REQUESTS_WAITING_BYTES_MAX: Final = 64 * MIB
"""Bytes of subscriptions, assignments and offsets in all group requests that wait in one broker."""

GROUP_REQUEST_BYTES_MAX: Final = 4 * MIB
"""Bytes of subscriptions, assignments or offsets in one request. A group's assignments and
subscriptions form one record, which must fit in a batch.
"""

_OFFSET_BYTES: Final = 64
"""What a committed offset takes without its text."""


class WaitingRequests:
    """Bounds what waits for the shards of one broker."""

    def __init__(
        self,
        *,
        requests_max: int = GROUP_REQUESTS_WAITING_MAX,
        bytes_max: int = GROUP_REQUESTS_WAITING_BYTES_MAX,
    ) -> None:
        self._requests_max = requests_max
        self._bytes_max = bytes_max
        self._requests = 0
        self._bytes = 0
        self._last_token = 0

    def __len__(self) -> int:
        return self._requests

    def new_token(self) -> Token:
        """Return a token that was never used."""
        self._last_token += 1
        return Token(self._last_token)

    @contextmanager
    def admitted(self, size_bytes: int) -> Iterator[None]:
        """Count a request as waiting.

        Raises:
            InvalidRequestError: it is too large.
            CoordinatorNotAvailableError: too much waits already.
        """
        if size_bytes > GROUP_REQUEST_BYTES_MAX:
            raise InvalidRequestError(
                f"the request has {size_bytes} bytes of subscriptions, assignments or offsets; the "
                f"limit is {GROUP_REQUEST_BYTES_MAX}"
            )
        if self._requests >= self._requests_max or self._bytes + size_bytes > self._bytes_max:
            raise CoordinatorNotAvailableError(
                "too many requests are waiting for this broker's group coordinators "
                f"({self._requests} requests, {self._bytes} bytes); retry shortly"
            )
        self._requests += 1
        self._bytes += size_bytes
        try:
            yield
        finally:
            self._requests -= 1
            self._bytes -= size_bytes


def request_bytes(request: GroupRequest[object]) -> int:
    """Return how much a request carries, of that which clients may make long."""
    match request:
        case JoinGroup():
            return sum(len(one.metadata) + len(one.name) for one in request.protocols)
        case SyncGroup():
            return sum(map(len, request.assignments.values()))
        case CommitOffsets():
            return sum(_OFFSET_BYTES + len(one.metadata) for one in request.offsets)
        case _:
            return 0


class Waiting:
    """Who waits for one machine."""

    def __init__(self) -> None:
        self._answers: dict[Token, asyncio.Future[object]] = {}
        self._updates: dict[str, dict[str, asyncio.Future[bool]]] = {}

    # --- Answers ---

    def expect(self, token: Token) -> asyncio.Future[object]:
        """Return what the answer will arrive in; to be given back with :meth:`forget`."""
        future = asyncio.get_running_loop().create_future()
        self._answers[token] = future
        return future

    def forget(self, token: Token) -> None:
        """Wait no more."""
        self._answers.pop(token, None)

    def deliver(self, answer: Answer) -> None:
        """Send an answer, if it is still waited for."""
        self._settle(answer.token, answer.value)

    def refuse(self, answer: Answer, error: OttlaError) -> None:
        """Let an error go instead of an answer."""
        self._settle(answer.token, error)

    def refuse_all(self, error: OttlaError) -> None:
        """Fail all that wait."""
        for token in list(self._answers):
            self._settle(token, error)
        self.notify(lambda _group_id, _member_id: True)

    def _settle(self, token: Token, value: object) -> None:
        future = self._answers.get(token)
        if future is not None and not future.done():
            future.set_result(value)

    # --- Changes of members ---

    @property
    def awaits_updates(self) -> bool:
        """Whether a change is waited for."""
        return bool(self._updates)

    @contextmanager
    def updates_of(self, group_id: str, member_id: str) -> Iterator[asyncio.Future[bool]]:
        """Yield what says whether a member has changed; an earlier wait for the same ends."""
        self.end_updates(group_id, member_id)
        future = asyncio.get_running_loop().create_future()
        self._updates.setdefault(group_id, {})[member_id] = future
        try:
            yield future
        finally:
            members = self._updates.get(group_id, {})
            if members.get(member_id) is future:
                del members[member_id]
                if not members:
                    del self._updates[group_id]

    def end_updates(self, group_id: str, member_id: str) -> None:
        """End the wait for a change of a member without one."""
        future = self._updates.get(group_id, {}).get(member_id)
        if future is not None and not future.done():
            future.set_result(False)

    def notify(
        self, has_updates: Callable[[str, str], bool], *, group_id: str | None = None
    ) -> None:
        """End the waits of members for which ``has_updates`` is true; of one group, or of all."""
        for name in list(self._updates) if group_id is None else [group_id]:
            for member_id, future in self._updates.get(name, {}).items():
                if not future.done() and has_updates(name, member_id):
                    future.set_result(True)
