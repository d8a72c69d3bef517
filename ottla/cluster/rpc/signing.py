"""Adds headers to every call on a channel: the proof of the brokers' secret, and the cluster's id.

A wrapper is used instead of a gRPC interceptor, which would pass each message of a stream through
a queue and a task.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, Final
from weakref import WeakSet

import grpc

from ottla.common.config.addresses import Address

Sign = Callable[[Address, str], Sequence[str]]
"""Returns the proofs for a call of a method at an address: one per time that it may be now."""

Headers = tuple[tuple[str, str], ...]

_CALL_KINDS: Final = frozenset({"unary_unary", "unary_stream", "stream_unary", "stream_stream"})
_WAITS: Final = frozenset({"channel_ready", "wait_for_state_change"})


class SigningChannel:
    """Behaves like the ``grpc.aio.Channel`` that it wraps. ``headers`` gets a call's method."""

    def __init__(self, channel: grpc.aio.Channel, headers: Callable[[str], Headers]) -> None:
        self._channel = channel
        self._headers = headers
        self._calls: WeakSet[Any] = WeakSet()
        self._waiters = 0

    @property
    def is_in_use(self) -> bool:
        """Whether closing it would interrupt a task."""
        return self._waiters > 0 or not all(call.done() for call in self._calls)

    def __getattr__(self, name: str) -> object:
        attribute = getattr(self._channel, name)
        if name in _WAITS:
            return partial(self._wait, attribute)
        return partial(self._method, attribute) if name in _CALL_KINDS else attribute

    async def _wait(self, wait: Callable[..., Awaitable[None]], *arguments: object) -> None:
        self._waiters += 1
        try:
            await wait(*arguments)
        finally:
            self._waiters -= 1

    def _method(
        self, kind: Callable[..., Callable[..., object]], method: str, **codecs: object
    ) -> Callable[..., object]:
        start = kind(method, **codecs)

        def signed(*arguments: object, **options: object) -> object:
            call = start(*arguments, metadata=self._headers(method), **options)
            self._calls.add(call)
            return call

        return signed
