"""Bounds the routes that read: the memory of a response, and the life of a request that waits."""

import asyncio
from collections.abc import Coroutine
from typing import Final

from ottla.broker.http.port.api import Session
from ottla.broker.http.port.request import Request
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.response_memory import Reservation
from ottla.common.runtime.scheduler import Work, start_scheduled

RESPONSE_COPIES: Final = 3
"""Records are held as JSON, which is often twice their size, and once as decoded."""


def charged(body: bytes, reservation: Reservation, request: Request) -> bytes:
    """Count a response at its real size, and start the client's time to read it."""
    reservation.keep(len(body) // RESPONSE_COPIES)
    reservation.sending(request.abort)
    return body


async def while_open(
    request: Request, session: Session, work: Coroutine[object, object, None]
) -> None:
    """Run ``work``, and cancel it when the client or its session is gone."""
    working = may_go_unretrieved(start_scheduled(work, Work.READ))
    disconnected = asyncio.ensure_future(request.wait_disconnected())
    tasks = (working, disconnected, asyncio.ensure_future(session.wait_closing()))
    try:
        await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.wait(tasks)
    if not working.cancelled():
        working.result()
    elif disconnected.cancelled():
        raise session.refusal()
    else:
        disconnected.result()
        raise ConnectionResetError("the client has disconnected")
