"""A gRPC channel that adds credentials to every call.

gRPC's own interceptors change what a streaming call can do, and its call credentials need TLS even
on the loopback interface; stubs only need these four methods.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from ottla.client.authorization import Authorization

if TYPE_CHECKING:
    import grpc


class AuthorizedChannel:
    """What stubs need of a channel, with authorization and client id in the metadata."""

    def __init__(
        self, channel: grpc.aio.Channel, authorization: Authorization | None, client_id: str | None
    ) -> None:
        self._authorization = authorization
        self._fixed = () if client_id is None else (("client-id-bin", client_id.encode()),)
        self.unary_unary = self._with_metadata(channel.unary_unary)
        self.unary_stream = self._with_metadata(channel.unary_stream)
        self.stream_unary = self._with_metadata(channel.stream_unary)
        self.stream_stream = self._with_metadata(channel.stream_stream)

    def _with_metadata(self, method: Callable[..., Any]) -> Callable[..., Any]:
        def callable_of(*arguments: Any, **keywords: Any) -> Any:  # noqa: ANN401 -- gRPC's
            begin = method(*arguments, **keywords)

            def call(*arguments: Any, **keywords: Any) -> Any:  # noqa: ANN401 -- gRPC's
                metadata: tuple[tuple[str, str | bytes], ...] = self._fixed
                if self._authorization is not None:
                    metadata += (("authorization", self._authorization.header),)
                return begin(*arguments, metadata=metadata, **keywords)

            return call

        return callable_of
