"""Applies erasures to the directories that are kept for the operator, on the log thread."""

import asyncio
from collections.abc import Sequence
from concurrent.futures import Executor
from functools import partial
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.common.erasing.decoding import ContentDecoder
from ottla.model.erasure_requests import HolderKind
from ottla.model.erasures import Erasure, Holding
from ottla.storage.directory.kept_directories import KeptDirectories

LOOK_INTERVAL_MS: Final = 1_000

RETRY_MS: Final = 5_000
"""After a failure, such as a full disk."""


class KeptEraser:
    """See the module."""

    def __init__(
        self, kept: KeptDirectories, metadata: MetadataCache, log_thread: Executor
    ) -> None:
        self._kept = kept
        self._metadata = metadata
        self._log_thread = log_thread
        self._failures: dict[str, OSError] = {}

    async def run(self) -> None:
        """Erase until cancelled."""
        while True:
            await self.run_due()
            await asyncio.sleep((RETRY_MS if self._failures else LOOK_INTERVAL_MS) / 1000)

    async def run_due(self) -> None:
        """Apply the erasures that each directory lacks."""
        loop, failures = asyncio.get_running_loop(), {}
        for unerased in self._kept.unerased(self._metadata.image.erasures):
            decode = ContentDecoder(self._metadata.image.registry)
            step = partial(next, self._kept.erase(unerased, decode), "done")
            try:
                while await loop.run_in_executor(self._log_thread, step) is None:
                    pass
            except OSError as error:
                failures[unerased.path.name] = error
        self._failures = failures

    async def journal_holdings(self, erasures: Sequence[Erasure]) -> list[Holding]:
        """Return the kept journal for each erasure. It cannot be rewritten, and may be needed."""
        loop = asyncio.get_running_loop()
        path = await loop.run_in_executor(self._log_thread, self._kept.unreadable_journal)
        reason = f"remove {path} once no partition is under-replicated"
        return [
            Holding(erasure_id=each.erasure_id, place=HolderKind.JOURNAL, reason=reason)
            for each in erasures
            if path is not None
        ]

    async def holdings(self, erasures: Sequence[Erasure]) -> list[Holding]:
        """Return the directories to which one of ``erasures`` is not applied yet."""
        ids = {each.erasure_id for each in erasures}
        return [
            Holding(
                erasure_id=erasure.erasure_id,
                place=HolderKind.KEPT_DIRECTORY,
                topic=partition.topic,
                partition=partition.partition,
                reason=f"{unerased.path} cannot be rewritten: {failure}" if failure else "",
            )
            for unerased in self._kept.unerased(self._metadata.image.erasures)
            for failure in [self._failures.get(unerased.path.name)]
            for (partition, _), pending in unerased.erasures.items()
            for erasure in pending
            if erasure.erasure_id in ids
        ]
