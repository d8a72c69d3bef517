"""A progress line on standard error, shown only at a terminal."""

import sys
import time
from abc import ABC, abstractmethod
from types import TracebackType
from typing import TYPE_CHECKING, Self

from ottla.model.wording import as_size, counted

if TYPE_CHECKING:
    from rich.status import Status


class StatusLine(ABC):
    """Shown on standard error for the time of a ``with`` block, if that is a terminal."""

    def __init__(self) -> None:
        """Show nothing yet."""
        self._status: Status | None = None

    @property
    @abstractmethod
    def first_text(self) -> str:
        """What is shown at first."""

    @property
    def is_shown(self) -> bool:
        """Whether standard error is a terminal."""
        return self._status is not None

    def update(self, text: str) -> None:
        """Show ``text`` instead, if a line is shown."""
        if self._status is not None:
            self._status.update(text)

    def __enter__(self) -> Self:
        if sys.stderr.isatty():
            from rich.console import Console  # noqa: PLC0415 -- only on a terminal
            from rich.status import Status  # noqa: PLC0415

            console = Console(stderr=True, highlight=False)
            self._status = Status(self.first_text, console=console)
            self._status.start()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        if self._status is not None:
            self._status.stop()
            self._status = None


class Progress(StatusLine):
    """Counts records and bytes, and shows both while it is entered."""

    def __init__(self, verb: str) -> None:
        super().__init__()
        self.records = 0
        self.size_bytes = 0
        self._verb = verb
        self._started_s = time.monotonic()

    @property
    def first_text(self) -> str:
        """See :class:`StatusLine`."""
        return self._verb

    @property
    def seconds(self) -> float:
        """Since the beginning; never 0, so that it can divide."""
        return max(time.monotonic() - self._started_s, 1e-9)

    def advance(self, records: int, size_bytes: int) -> None:
        """Count; call it once for many records."""
        self.records += records
        self.size_bytes += size_bytes
        if self.is_shown:
            self.update(f"{self._verb} {self.summary()}")

    def summary(self) -> str:
        """Return the figures: ``1,000,000 records (95.4 MB) in 3.2 s, 312,500 records/s``."""
        return (
            f"{counted(self.records, 'record')} "
            f"({as_size(self.size_bytes)}) in {self.seconds:.1f} s, "
            f"{self.records / self.seconds:,.0f} records/s"
        )
