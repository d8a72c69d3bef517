"""Output formats that all commands share.

A terminal gets tables, drawn by rich. A pipe gets the same cells separated by tabs, one row per
line, without a header. ``--json`` prints a JSON document. Progress, counts and advice go to
standard error, so that standard output contains only the result.
"""

import contextlib
import io
import json
import os
import select
import shutil
import sys
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Final

from ottla.cli.failure import CommandError
from ottla.common.runtime.syslog import with_priority
from ottla.model.wording import as_size

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

_TABS: Final = str.maketrans("\t\n\r", "   ")

CELL_CHARACTERS_MAX: Final = 200


class ByteCount(int):
    """A number of bytes: people see ``1.5 MB``, programs the number."""


def print_json(document: object) -> None:
    """Print a result for programs, on one line, now."""
    print(json.dumps(document, ensure_ascii=False), flush=True)


def print_table(
    columns: Sequence[str], rows: Sequence[Sequence[object]], *, has_ids: bool = False
) -> None:
    """Print rows of cells; numbers stand to the right. Ids, in the first column, stay whole."""
    if not sys.stdout.isatty():
        for row in rows:
            print("\t".join(str(cell).translate(_TABS) for cell in row))
        return
    from rich import box  # noqa: PLC0415 -- a fifth of the time that a command takes
    from rich.console import Console  # noqa: PLC0415
    from rich.table import Table  # noqa: PLC0415

    table = Table(box=box.SIMPLE_HEAD, pad_edge=False, highlight=False)
    for index, column in enumerate(columns):
        is_number = bool(rows) and all(isinstance(row[index], int) for row in rows)
        table.add_column(column, justify="right" if is_number else "left", overflow="fold")
    if has_ids:  # Other columns fold instead, if that leaves them enough space.
        widest = max((len(str(row[0])) for row in rows), default=0)
        table.columns[0].no_wrap = widest + 12 * (len(columns) - 1) <= terminal_width()
    for row in rows:
        table.add_row(*map(_cell, row))
    Console(highlight=False, markup=False).print(table)


def print_facts(facts: Mapping[str, object]) -> None:
    """Print names and values, one a line."""
    if not sys.stdout.isatty():
        print_table((), list(facts.items()))
        return
    width = max(map(len, facts), default=0)
    for name, value in facts.items():
        print(f"{name:<{width}}  {_cell(value)}")


def printable(text: str) -> str:
    """Escape control characters, so that users' text cannot control the terminal."""
    if text.isprintable():
        return text
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


def terminal_width() -> int:
    """Return how many characters a line of the terminal has."""
    return shutil.get_terminal_size().columns


def guard_output() -> None:
    """Route all further writes to standard output through :func:`_write_some`."""
    is_terminal = sys.stdout.isatty()
    sys.stdout = io.TextIOWrapper(
        io.BufferedWriter(_GuardedOutput(sys.stdout.fileno(), "w", closefd=False)),
        encoding=sys.stdout.encoding,
        errors="backslashreplace",  # a terminal that is not of this century shows what it can
        line_buffering=is_terminal,
    )


class _GuardedOutput(io.FileIO):
    """Standard output that raises :exc:`CommandError` when a write fails."""

    def write(self, content: ReadableBuffer, /) -> int:
        """Write some of ``content``; return how much."""
        return _write_some(self.fileno(), memoryview(content))


def write_output(content: bytes) -> None:
    """Write all of ``content`` to standard output, waiting for its reader.

    Raises what :func:`_write_some` raises.
    """
    sys.stdout.flush()
    descriptor = sys.stdout.fileno()
    rest = memoryview(content)
    while rest:
        rest = rest[_write_some(descriptor, rest) :]


def _write_some(descriptor: int, content: memoryview) -> int:
    """Write some of ``content``, waiting for its reader; return how much.

    Not by way of :mod:`io`: where another process has made the pipe non-blocking, which the other
    end of it can do, that loses bytes without an error.

    Raises :exc:`BrokenPipeError` if there is no reader any more, :exc:`CommandError` if it cannot
    be written for another reason.
    """
    while True:
        try:
            return os.write(descriptor, content)
        except BlockingIOError:
            select.select((), (descriptor,), ())
        except BrokenPipeError:
            raise
        except OSError as error:
            raise CommandError(f"cannot write to standard output: {error.strerror}") from error


def say(text: str, *, level: str = "INFO") -> None:
    """Print a message to standard error, ignoring write errors. The level is for systemd."""
    with contextlib.suppress(OSError):
        print(with_priority(text, level), file=sys.stderr)


def _cell(value: object) -> str:
    if isinstance(value, ByteCount):
        return as_size(value)
    return f"{value:,}" if isinstance(value, int) and not isinstance(value, bool) else str(value)


def cell_of(text: str) -> str:
    """Return a user's text as a cell of a table: escaped and shortened."""
    text = printable(text)
    return text if len(text) <= CELL_CHARACTERS_MAX else f"{text[:CELL_CHARACTERS_MAX]}…"
