"""The header ``Idempotency-Key``: a write with it is the only request of a publisher."""

from collections.abc import Iterator
from contextlib import contextmanager
from hashlib import blake2b
from typing import Final

from ottla.broker.http.api.messages import WriteQuery
from ottla.broker.http.port.errors import HttpRequestError
from ottla.broker.http.port.request import Request
from ottla.model.errors import OutOfOrderSequenceError

IDEMPOTENCY_KEY_HEADER: Final = "Idempotency-Key"


@contextmanager
def numbered(request: Request, query: WriteQuery) -> Iterator[tuple[str, int]]:
    """Yield the publisher and the sequence of a write. Those of the query have precedence."""
    key = request.headers.get(IDEMPOTENCY_KEY_HEADER.lower())
    if key is None or query.publisher or query.sequence:
        yield query.publisher, query.sequence
        return
    if not (key := key.strip().strip('"')):
        raise HttpRequestError(
            400, f"{IDEMPOTENCY_KEY_HEADER} is empty; specify a unique value, such as a UUID"
        )
    try:
        yield f"{IDEMPOTENCY_KEY_HEADER}:{blake2b(key.encode()).hexdigest()}", 1
    except OutOfOrderSequenceError:
        raise HttpRequestError(
            422,
            f"{IDEMPOTENCY_KEY_HEADER} {key[:100]!r} was already used for records that differ or "
            "have been deleted; use a new value for each new request",
        ) from None
