"""A table of the manual is written as a whole, from rounds of one commit on one machine.

A figure that has only doubted rounds is *unreliable*. If one figure is unreliable or missing, the
table is not written at all, so it never shows only those rows that went well.
"""

import statistics
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import msgspec

from benchmarks import machine
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.results import OTTLA, SYNCED_KAFKA, Round, counted
from benchmarks.peers.table import doubt_mark, markdown


class Origin(NamedTuple):
    """Where rounds were measured. A modified checkout has no commit."""

    commit: str | None
    machine: str


class Column(msgspec.Struct, frozen=True):
    """One system. If the column names a figure, its rows need not."""

    title: str
    system: str
    figure: str = ""


class Row(msgspec.Struct, frozen=True):
    """One work, and the scenario that measures it."""

    title: str
    scenario: str
    work: str
    figure: str = ""
    without: Sequence[Column] = ()
    """The columns that do not apply."""


class UnpublishableError(BenchmarkError):
    """Some scenarios of a table must be measured again."""

    def __init__(self, marker: str, due: dict[str, str]) -> None:
        super().__init__(f"the table `{marker}` is not written: {'; '.join(due.values())}")
        self.scenarios = list(due)


class Table(msgspec.Struct, frozen=True):
    """What stands between two markers of a page."""

    marker: str
    columns: Sequence[Column]
    rows: Sequence[Row]
    has_plot: bool = False
    is_summary: bool = False
    """Whether it omits the ranges, and shows the best figure of each row in bold."""

    def select(self, rounds: Sequence[Round]) -> list[Round]:
        """Return the rounds of its cells."""
        cells = {(row.work, column.system) for row, column in self._cells()}
        return [each for each in rounds if (each.work, each.system) in cells]

    def due(self, rounds: Sequence[Round], origin: Origin) -> dict[str, str]:
        """Return the scenarios that lack a reliable figure of that origin, each with a reason."""
        return {
            row.scenario: f"{row.work} on {column.system} {flaw}"
            for row, column in self._cells()
            if (flaw := _flaw(counted(rounds, row.work, column.system), origin))
        }

    def text(self, rounds: Sequence[Round], current: Origin) -> str:
        """Return the table and the line under it. Raises :exc:`UnpublishableError`.

        If the rounds have several origins, those that are not of the current one are due.
        """
        rounds = self.select(rounds)
        origins = {Origin(each.commit, each.machine) for each in rounds}
        origin = origins.pop() if len(origins) == 1 else current
        if due := self.due(rounds, origin):
            raise UnpublishableError(self.marker, due)
        head = ["", *(column.title for column in self.columns)]
        table = markdown([head, *(self._line(row, rounds) for row in self.rows)])
        versions = {each.system: each.version for each in rounds if each.system != SYNCED_KAFKA}
        version = versions.pop(OTTLA)
        peers = [f"{name} {versions[name]}" for name in sorted(versions)]
        return f"{table}\n{machine.caption(origin.commit, peers, version, origin.machine)}\n"

    def _cells(self) -> Iterator[tuple[Row, Column]]:
        for row in self.rows:
            yield from ((row, each) for each in self.columns if each not in row.without)

    def _line(self, row: Row, rounds: Sequence[Round]) -> list[str]:
        values = {
            column: [
                each.figures[column.figure or row.figure]
                for each in counted(rounds, row.work, column.system)
            ]
            for column in self.columns
            if column not in row.without
        }
        cells = {column: _digits(statistics.median(each)) for column, each in values.items()}
        choose_best = max if row.figure.endswith("/s") else min
        best = _digits(choose_best(map(statistics.median, values.values())))
        for column, median in cells.items():
            if not self.is_summary:
                mark = doubt_mark(rounds, row.work, column.system).strip()
                cells[column] = f"{median}{mark}{_range(values[column])}"
            elif median == best:
                cells[column] = f"**{median}**"
        return [row.title, *(cells.get(column, "") for column in self.columns)]


def with_block(page: str, marker: str, text: str) -> str:
    """Return a page with the text between two existing markers."""
    begin, end = f"<!-- begin: {marker} -->", f"<!-- end: {marker} -->"
    before, _, rest = page.partition(begin)
    _, found, after = rest.partition(end)
    if not found:
        raise BenchmarkError(f"the page needs {begin}, and after it {end}")
    return f"{before}{begin}\n\n{text}\n{end}{after}"


def _flaw(rounds: Sequence[Round], origin: Origin) -> str | None:
    if not rounds:
        return "is missing"
    if not all(each.commit for each in rounds):
        return "is of a modified checkout"
    if {Origin(each.commit, each.machine) for each in rounds} != {origin}:
        return "is of another commit or machine"
    return f"is unreliable, because {rounds[0].doubts[0]}" if rounds[0].doubts else None


def _range(values: Sequence[float]) -> str:
    low, high = _digits(min(values)), _digits(max(values))
    return "" if low == high else f" ({low}–{high})"


def _digits(value: float) -> str:
    """Return three significant digits, without an exponent."""
    return f"{float(f'{value:.3g}'):,.10g}"
