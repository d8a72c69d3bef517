"""Measures the data directory on request, without holding up the event loop or the request.

One measurement runs at a time, on a thread. It takes as long as there are files, so its result is
reused for a multiple of that time.
"""

import asyncio
import time
from pathlib import Path
from typing import Final

from ottla.common.runtime.machine import allocated_files
from ottla.model.administration import DirectoryContents
from ottla.storage.directory.contents import measure_contents

WAIT_S: Final = 2.0
"""Less than ``ottla doctor`` waits for a broker. A later request gets the result."""

REUSE_FACTOR: Final = 20
"""So measuring takes at most 5 % of the time, however often clients ask."""


class DirectorySurvey:
    """The latest measurement of one data directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._measuring: asyncio.Future[DirectoryContents | None] | None = None
        self._due_s = 0.0

    async def contents(self) -> DirectoryContents | None:
        """Return what the directory holds; ``None`` if the disk fails or is slow."""
        measuring = self._measuring
        if measuring is None or (measuring.done() and time.monotonic() >= self._due_s):
            loop = asyncio.get_running_loop()
            measuring = self._measuring = loop.run_in_executor(None, self._measure)
        await asyncio.wait((measuring,), timeout=WAIT_S)
        return measuring.result() if measuring.done() else None

    def _measure(self) -> DirectoryContents | None:
        began_s = time.monotonic()
        try:
            return measure_contents(self._directory, allocated_files)
        except OSError:
            return None
        finally:
            self._due_s = began_s + REUSE_FACTOR * (time.monotonic() - began_s)
