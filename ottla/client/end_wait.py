"""Waits at the brokers until a job may have ended, so that an idle worker does not poll them.

Each wait returns when there may be news, and at the latest after :data:`WAIT_MAX_MS`. An error
also ends it: the caller's next requests find out more, and report what is wrong.
"""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Collection, Coroutine, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from ottla.client.admin.cluster import wait_for_any_topic
from ottla.client.admin.session import AdminSession, session_of
from ottla.client.keys.keys import Keys
from ottla.client.result_topic import ResultTopic
from ottla.model.ids import TopicPartition
from ottla.model.keys import ANY_INCARNATION
from ottla.model.limits import FETCH_WAIT_MAX_MS
from ottla.v1.log_pb2 import FetchPartition, FetchRequest

WAIT_MAX_MS: Final = FETCH_WAIT_MAX_MS

_LOOK_INTERVAL_S: Final = 0.25
"""How often the worker's own state is checked, which needs no request."""


class LetterEnds(NamedTuple):
    """Where the next dead letters will be."""

    offsets: Mapping[TopicPartition, int]
    leaders: Mapping[TopicPartition, int]
    missing_topics: Collection[str]


async def wait_for_ends(
    session: AdminSession,
    letters: LetterEnds,
    results: ResultTopic,
    reports: Mapping[bytes, int],
    is_over: Callable[[], bool],
) -> None:
    """Return after a new letter, a change of the keys in ``reports``, or once ``is_over()``."""
    by_leader: dict[int, dict[TopicPartition, int]] = defaultdict(dict)
    for partition, offset in letters.offsets.items():
        by_leader[letters.leaders[partition]][partition] = offset
    waits: list[Coroutine[Any, Any, None]] = [
        _report(results, reports),
        *(_letter(session, leader, offsets) for leader, offsets in by_leader.items()),
    ]
    if letters.missing_topics:
        waits.append(wait_for_any_topic(session, letters.missing_topics))
    tasks = list(map(asyncio.create_task, waits))
    try:
        with suppress(TimeoutError):
            async with asyncio.timeout(WAIT_MAX_MS / 1000):
                while not is_over() and not any(each.done() for each in tasks):
                    await asyncio.wait(
                        tasks, timeout=_LOOK_INTERVAL_S, return_when=asyncio.FIRST_COMPLETED
                    )
    finally:
        for each in tasks:
            each.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


async def _letter(session: AdminSession, leader: int, ends: Mapping[TopicPartition, int]) -> None:
    wanted = [FetchPartition(topic=t, partition=n, offset=end) for (t, n), end in ends.items()]
    request = FetchRequest(partitions=wanted, max_bytes=1, max_wait_ms=WAIT_MAX_MS)
    if address := session.metadata.snapshot.brokers.get(leader):
        await session.call_at(
            address, lambda to: to.fetch_serialized, request, timeout_ms=2 * WAIT_MAX_MS
        )


async def _report(results: ResultTopic, offsets: Mapping[bytes, int]) -> None:
    async def wait(keys: Keys) -> object:
        return await keys.wait_any(offsets, incarnation=ANY_INCARNATION)

    if await results.read(wait, 2 * WAIT_MAX_MS) is None:
        async with results.admin() as admin:
            await wait_for_any_topic(session_of(admin), [results.name])
