"""Rejects a write as soon as its body shows that the topic cannot take it."""

from collections.abc import Callable

from ottla.broker.http.port.request import BodyCheck, Request
from ottla.cluster.api.publish import PublishService
from ottla.model.errors import MessageTooLargeError


async def value_check(
    request: Request,
    service: Callable[[], PublishService],
    topic: str,
    *,
    may_create: bool,
    is_stored: bool,
    separator: bytes = b"",
) -> BodyCheck | None:
    """Return the check for a large body; raises if the caller may not write to the topic.

    ``is_stored`` if the body is one value as it is stored, or several with a ``separator``.
    """
    if request.has_small_body:
        return None
    bytes_max = await service().value_bytes_max(topic, may_create=may_create)
    if bytes_max is None or not is_stored:
        return None
    start = searched = 0

    def check(received: bytearray, known_bytes: int) -> None:
        nonlocal start, searched
        if separator:
            start = max(start, received.rfind(separator, searched) + 1)
            known_bytes = searched = len(received)
        if known_bytes - start > bytes_max:
            raise MessageTooLargeError(
                f"a value for {topic} is larger than the topic's max.message.bytes of {bytes_max}; "
                "send smaller values, or raise that setting"
            )

    return check
