"""All topics with their sizes, cached per user.

Reading ten thousand topics takes a second, so only a short list is read for every page, and only
its records are counted. A long list is refreshed in the background
(:mod:`ottla.tools.console.pace`), the second time soon, because rates need two readings.
"""

import asyncio
import time
from collections.abc import Sequence
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.logs import records_of_topics
from ottla.common.runtime.futures import shield
from ottla.model.errors import OttlaError
from ottla.tools.console.cluster_view import TopicRow, topic_row, topics_of
from ottla.tools.console.pace import topics_pause_ms
from ottla.tools.console.rates import Rates

FEW_PARTITIONS: Final = 500
"""So many are read in about the time that it takes to show them."""


class TopicList:
    """The topics that one user may see."""

    def __init__(self, rates: Rates) -> None:
        self.read_at_ms = 0
        """When the list was read, since 1970."""
        self._rates = rates
        self._kept: Sequence[TopicRow] | None = None
        self._due_s = 0.0
        self._reading: asyncio.Task[Sequence[TopicRow] | OttlaError] | None = None

    @property
    def has_counts(self) -> bool:
        """Whether records are counted. A long list has only the number of offsets."""
        return self._kept is None

    def changed(self) -> None:
        """Discard the cached list."""
        self._kept = self._reading = None

    def keep_current(self, admin: Admin) -> None:
        """Start a refresh if one is due."""
        if self._reading is None and time.monotonic() >= self._due_s:
            self._reading = asyncio.create_task(self._read(admin))

    async def rows(self, admin: Admin) -> Sequence[TopicRow]:
        """Return the topics; raises as :meth:`Admin.describe_topics`."""
        if self._kept is not None:
            self.keep_current(admin)
            return self._kept
        if self._reading is None:
            self._reading = asyncio.create_task(self._read(admin))
        found = await shield(self._reading)
        if isinstance(found, OttlaError):
            raise found
        return found

    async def _read(self, admin: Admin) -> Sequence[TopicRow] | OttlaError:
        began_s = time.process_time()
        try:
            topics = await topics_of(admin, include_internal=True)
            is_short = sum(len(each.partitions) for each in topics) <= FEW_PARTITIONS
            counts = await records_of_topics(admin, topics) if is_short else {}
            rows = [topic_row(each, counts.get(each.name)) for each in topics]
        except OttlaError as error:
            return error  # not raised, because no page may be waiting
        finally:
            if is_wanted := self._reading is asyncio.current_task():
                self._reading = None
        if is_wanted:
            cost_s = time.process_time() - began_s if self.read_at_ms else 0
            self._due_s = time.monotonic() + topics_pause_ms(cost_s) / 1000
            self._kept = None if is_short else rows
            self.read_at_ms = time.time_ns() // 1_000_000
            self._rates.add(self.read_at_ms, {row.name: row.amount for row in rows if row.amount})
        return rows
