"""Fills a page of a topic's keys from its partitions, one after another.

A cursor is ``INCARNATION-PARTITION-DIGEST``. Brokers keep nothing for it, so it never expires.
"""

import re
from collections.abc import Sequence
from functools import partial
from typing import Final

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.keys import KeyPage
from ottla.cluster.serving.keys.routing import KeyRouter
from ottla.cluster.serving.subscribe import calls
from ottla.model.errors import InvalidRequestError, TopicReplacedError
from ottla.model.image import TopicImage
from ottla.model.keys import KEY_RESPONSE_BYTES_MAX, LISTING_WORK_MAX_MS
from ottla.storage.keys.listing import FIRST_DIGEST

_CURSOR: Final = re.compile(r"([0-9a-f]{16})-([0-9]{1,9})-([0-9a-f]{32})")
_LISTED_KEY_BYTES: Final = 50
"""The memory of a key in a page, besides its content."""


async def read_page(
    router: KeyRouter,
    topic: TopicImage,
    incarnation: str,
    cursor: str,
    *,
    limit: int,
    timeout_ms: int,
) -> KeyPage:
    """See :meth:`~ottla.cluster.api.keys.KeysService.list_keys`."""
    first, start = _position(cursor, topic, incarnation) if cursor else (0, FIRST_DIGEST)
    deadline = Deadline(timeout_ms)
    work = Deadline(min(LISTING_WORK_MAX_MS, timeout_ms // 2))
    keys: list[bytes] = []
    free_bytes = KEY_RESPONSE_BYTES_MAX
    for partition in range(first, len(topic.partitions)):
        if partition == first or (len(keys) < limit and free_bytes > 0 and work.left_ms):
            make = partial(
                calls.ListKeys,
                start=start,
                limit=limit - len(keys),
                max_bytes=free_bytes,
                work_ms=work.left_ms,
            )
            reply = await router.call(topic, partition, make, deadline)
            keys += reply.keys
            free_bytes -= sum(map(len, reply.keys))
            start = reply.end or FIRST_DIGEST
            if reply.end is None:
                continue
        return KeyPage(keys, f"{incarnation}-{partition}-{start.hex()}")
    return KeyPage(keys, "")


def page_bytes(keys: Sequence[bytes]) -> int:
    """Return the memory of a page."""
    return sum(map(len, keys)) + len(keys) * _LISTED_KEY_BYTES


def _position(cursor: str, topic: TopicImage, incarnation: str) -> tuple[int, bytes]:
    found = _CURSOR.fullmatch(cursor)
    if found is not None and found[1] != incarnation:
        raise TopicReplacedError(
            f"the cursor is not of topic {topic.name!r}, or the topic was recreated or restored "
            "since; list its keys again without a cursor"
        )
    if found is None or int(found[2]) >= len(topic.partitions):
        raise InvalidRequestError(
            f"the cursor {cursor[:80]!r} is not valid; pass that of the previous page unchanged, "
            "or none for the first page"
        )
    return int(found[2]), bytes.fromhex(found[3])
