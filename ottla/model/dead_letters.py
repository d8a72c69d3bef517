"""The headers by which a dead letter identifies its record (KIP-1191). All values are text."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

HEADER_PREFIX: Final = "__dlq.errors."

TOPIC: Final = HEADER_PREFIX + "topic"
PARTITION: Final = HEADER_PREFIX + "partition"
OFFSET: Final = HEADER_PREFIX + "offset"
GROUP: Final = HEADER_PREFIX + "group"
DELIVERY_COUNT: Final = HEADER_PREFIX + "delivery.count"
MESSAGE: Final = HEADER_PREFIX + "message"


def own_headers(headers: Iterable[tuple[str, bytes | None]]) -> list[tuple[str, bytes | None]]:
    """Return the headers of the original record."""
    return [header for header in headers if not header[0].startswith(HEADER_PREFIX)]
