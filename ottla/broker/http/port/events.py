"""The framing of server-sent events."""

from typing import Final

from ottla.broker.http.port.errors import RETRY_AFTER_S, body_of
from ottla.model.errors import OttlaError

EVENT_STREAM: Final = "text/event-stream"
HEADERS: Final = (("Content-Type", EVENT_STREAM), ("X-Accel-Buffering", "no"))
"""The second keeps nginx from holding events back."""

RETRY: Final = b"retry: %d\n\n" % (RETRY_AFTER_S * 1000)
KEEP_ALIVE: Final = b": keep-alive\n\n"


def event(data: bytes | None, *, name: str = "", event_id: str = "") -> bytes:
    """Return one event. Without ``data``, it only sets the id from which a client resumes."""
    head = (f"event: {name}\n" if name else "") + (f"id: {event_id}\n" if event_id else "")
    if data is None:
        return head.encode() + b"\n"
    assert b"\n" not in data
    assert b"\r" not in data
    return b"%bdata: %b\n\n" % (head.encode(), data)


def failure_event(error: OttlaError) -> bytes:
    """Return the last event of a stream; ``EventSource`` has its own event named ``error``."""
    return event(body_of(error).rstrip(), name="failure")
