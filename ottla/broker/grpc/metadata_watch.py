"""One ``WatchMetadata`` call: streams changes to the client until either side ends it.

gRPC's window holds the writer back if the client does not read; the service then keeps the names of
what changed, and nothing else.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from typing import TYPE_CHECKING

import grpc

from ottla.cluster.api.gate import StreamEnd
from ottla.cluster.api.services import MetadataChange
from ottla.common.grpc.streams import send_whole
from ottla.common.runtime.scheduler import Work, start_scheduled
from ottla.v1 import cluster_pb2

if TYPE_CHECKING:
    WatchContext = grpc.aio.ServicerContext[
        cluster_pb2.WatchMetadataRequest, cluster_pb2.WatchMetadataResponse
    ]


async def serve_watch(
    changes: AsyncGenerator[MetadataChange],
    convert: Callable[[MetadataChange], Awaitable[cluster_pb2.WatchMetadataResponse]],
    context: WatchContext,
    end: StreamEnd,
) -> None:
    """Serve one call until the client ends it or the broker stops, which is raised."""
    tasks = [
        start_scheduled(_write(changes, convert, context), Work.REQUEST),
        asyncio.create_task(_refuse_when_closing(end)),
    ]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
    for task in done:
        task.result()  # raises what ended the call


async def _write(
    changes: AsyncGenerator[MetadataChange],
    convert: Callable[[MetadataChange], Awaitable[cluster_pb2.WatchMetadataResponse]],
    context: WatchContext,
) -> None:
    async with aclosing(changes):
        async for change in changes:
            await send_whole(context.write(await convert(change)))


async def _refuse_when_closing(end: StreamEnd) -> None:
    await end.wait_closing()
    raise end.refusal()
