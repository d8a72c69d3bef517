"""Runs a mirror: the follower's steps, its reports, and the copying of offsets, each in a loop.

Every failure is retried for ever. Each problem is announced once, and again after ten minutes.
"""

import asyncio
from collections import defaultdict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Final, NoReturn

from ottla.common.runtime.bounded_map import for_each
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.tools.mirror.following import REQUESTS_AT_ONCE, Follower
from ottla.tools.mirror.groups import OffsetCopier
from ottla.tools.mirror.origin import DEFAULT_OPTIONS, Options
from ottla.tools.mirror.settings import Selection
from ottla.tools.mirror.source import Source
from ottla.tools.mirror.target import Target

STEP_INTERVAL_S: Final = 5.0
"""How soon new topics and partitions are found. After a failure, the next step comes earlier."""

RETRY_S: Final = 0.1
"""The first delay after a failure. It doubles up to the interval."""

OFFSETS_INTERVAL_S: Final = 2.0

REPORT_INTERVAL_S: Final = 8.0
"""Brokers expect a report for each partition every ten seconds."""

WARNING_INTERVAL_MS: Final = 10 * 60_000


class Mirror:
    """Runs a mirror's loops. ``advance`` gets the records and bytes of each append.

    A mirror without ``options`` is that of a promotion: it keeps those that the copies have, and
    leaves the groups' offsets to its caller.
    """

    def __init__(
        self,
        target: Target,
        source: Source,
        selection: Selection,
        *,
        options: Options | None = DEFAULT_OPTIONS,
        warn: Callable[[str], None],
        advance: Callable[[int, int], None] = lambda _records, _size_bytes: None,
    ) -> None:
        self._target = target
        self._options = options
        self._warn = warn
        self._warned: set[str] = set()
        self._warned_since_ms = target.connections.now_ms()
        self._tasks = asyncio.TaskGroup()
        self._offsets = OffsetCopier(source, target, self.warn_once)
        self.follower: Final = Follower(
            source,
            target,
            self._tasks,
            is_selected=selection.has_topic,
            options=options and replace(options, topics=selection.recorded),
            warn=self.warn_once,
            advance=advance,
        )

    async def run(self) -> NoReturn:
        """Copy until the task is cancelled."""
        async with self._tasks as tasks:
            tasks.create_task(self.repeat(self._report, REPORT_INTERVAL_S))
            tasks.create_task(self.repeat(self.follower.move_starts, STEP_INTERVAL_S))
            if self._options is not None:
                tasks.create_task(self.repeat(self._copy_offsets, OFFSETS_INTERVAL_S))
            await self._follow()
        raise AssertionError  # A task group ends only with the exception of a task.

    async def repeat(self, work: Callable[[], Awaitable[None]], interval_s: float) -> NoReturn:
        """Call ``work`` for ever, with a pause before each call."""
        while True:
            await asyncio.sleep(interval_s)
            try:
                await work()
            except OttlaError as error:
                self.warn_once(str(error))
                if (task := asyncio.current_task()) is not None and task.cancelling():
                    raise asyncio.CancelledError from error  # Its clean-up has failed.

    def warn_once(self, text: str) -> None:
        """Announce a problem, unless that was done recently."""
        now_ms = self._target.connections.now_ms()
        if now_ms - self._warned_since_ms > WARNING_INTERVAL_MS:
            self._warned, self._warned_since_ms = set(), now_ms
        if text not in self._warned:
            self._warned.add(text)
            self._warn(text)

    async def _follow(self) -> NoReturn:
        follower, delay_s = self.follower, RETRY_S
        while True:
            try:
                await follower.step()
            except OttlaError as error:
                self.warn_once(f"the copying is interrupted, and is retried: {error}")
                follower.has_failure.set()
            with suppress(TimeoutError):
                async with asyncio.timeout(STEP_INTERVAL_S):
                    await follower.has_failure.wait()
            if follower.has_failure.is_set():
                await asyncio.sleep(delay_s)
                delay_s = min(2 * delay_s, STEP_INTERVAL_S)
            else:
                delay_s = RETRY_S

    async def _copy_offsets(self) -> None:
        if copies := {name: topic.copy for name, topic in self.follower.topics.items()}:
            await self._offsets.copy(copies)

    async def _report(self) -> None:
        follower = self.follower
        waiting: dict[str, list[TopicPartition]] = defaultdict(list)
        partitions = [p for topic in follower.topics.values() for p in topic.copy.partitions]
        for partition in partitions:
            problem = follower.topics[partition.topic].problems.get(partition.partition)
            if problem and partition not in follower.copier.cursors:
                waiting[problem].append(partition)
        for problem, its in waiting.items():
            self.warn_once(f"cannot copy {named(its)} at the moment: {problem}")
        await for_each(partitions, follower.report, at_once=REQUESTS_AT_ONCE)
