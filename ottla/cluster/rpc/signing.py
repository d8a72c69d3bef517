"""Adds the proof of the brokers' secret to every call on a channel.

A wrapper is used instead of a gRPC interceptor, which would pass each message of a stream through
a queue and a task.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

import grpc

from ottla.config.addresses import Address
from ottla.security.broker_secret import PROOF_HEADER

Sign = Callable[[Address, str], Sequence[str]]
"""Returns the proofs for a call of a method at an address: one per time that it may be now."""

_CALL_KINDS: Final = frozenset({"unary_unary", "unary_stream", "stream_unary", "stream_stream"})


class SigningChannel:
    """Behaves like the ``grpc.aio.Channel`` that it wraps."""

    def __init__(self, channel: grpc.aio.Channel, sign: Callable[[str], Sequence[str]]) -> None:
        self._channel = channel
        self._sign = sign

    def __getattr__(self, name: str) -> object:
        attribute = getattr(self._channel, name)
        return partial(self._method, attribute) if name in _CALL_KINDS else attribute

    def _method(
        self, kind: Callable[..., Callable[..., object]], method: str, **codecs: object
    ) -> Callable[..., object]:
        call = kind(method, **codecs)

        def signed(*arguments: object, **options: object) -> object:
            proofs = tuple((PROOF_HEADER, proof) for proof in self._sign(method))
            return call(*arguments, metadata=proofs, **options)

        return signed
