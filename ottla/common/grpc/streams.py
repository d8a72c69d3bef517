"""Reads and writes the messages of a stream on the server's side.

A call whose message is being written cannot be given its status: gRPC drops the status, and the
client waits until the connection closes. So :func:`send_whole` finishes a write that has begun even
when the task that writes is cancelled, unless the client has ceased to read.
"""

import asyncio
from collections.abc import Awaitable
from typing import Any, Final

import grpc

from ottla.common.runtime.futures import may_go_unretrieved, shield

WRITE_ENDS_MS: Final = 500
"""For a message that is being written when the call is to end."""

_END_OF_STREAM: Final = grpc.aio.EOF  # type: ignore[attr-defined]  # not in the stubs


async def next_request[RequestT](
    context: grpc.aio.ServicerContext[RequestT, Any],
) -> RequestT | None:
    """Wait for the client's next message; ``None`` once it has closed its side."""
    request = await context.read()
    return None if request is _END_OF_STREAM else request


async def send_whole(message: Awaitable[object]) -> None:
    """Await the writing of one message; when cancelled, until it is written or the time is up."""
    writing = may_go_unretrieved(asyncio.ensure_future(message))
    try:
        await shield(writing)
    finally:
        if not writing.done():
            await asyncio.wait((writing,), timeout=WRITE_ENDS_MS / 1000)
            writing.cancel()
