"""Writes the generated sections of docs/benchmarks.md, and copies the README's table from them.

The page is the only record of earlier measurements. A new row replaces the old one as a whole,
because the machine's speed varies too much to compare figures of different runs; any other row
stays, with its commit. A figure that has only doubted rounds is *unreliable*, and never published.
"""

from __future__ import annotations

import re
import statistics
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.manual.pieces import is_reliable
from benchmarks.manual.rows import METHODS, README_METHOD, README_ROWS, ROWS
from benchmarks.peers import page
from benchmarks.peers.page import Heading
from benchmarks.peers.results import KAFKA, NATS, OTTLA, SYNCED_KAFKA, SYSTEMS, Round, counted
from benchmarks.peers.table import Row, doubt_mark, markdown

Line = Mapping[str, str]
"""The cells of a row, by the titles of their columns."""

_COLUMNS: Final = {
    OTTLA: "Ottla",
    KAFKA: "Kafka, default",
    SYNCED_KAFKA: "Kafka, `flush.messages=1`",
    NATS: "NATS",
}
_COMMIT: Final = "commit"
_SHARING: Final = {Heading.NEIGHBOURS: page.NEIGHBOURS, Heading.OVERLOAD: page.OVERLOAD}


def filled_page(text: str, rounds: Sequence[Round]) -> str:
    """Return the page with all reliable rows among the rounds. Raises :exc:`BenchmarkError`."""
    for heading, rows in ROWS.items():
        earlier = _published(text, heading)
        lines = {
            row: line
            for row in rows
            if (line := _new_line(row, rounds, text, is_published=row in earlier))
            or (line := earlier.get(row))
        }
        if lines:
            section = f"{METHODS[heading]}\n{_table(lines, [*_COLUMNS.values(), _COMMIT])}"
            text = page.with_section(text, heading, heading.name.lower(), section)
    for heading, part in _SHARING.items():
        if (own := part.select(rounds)) and is_reliable(own):
            section = page.for_manual(part, own, text)
            text = page.with_section(text, heading, heading.name.lower(), section)
    return text


def filled_readme(text: str, benchmarks_page: str) -> str:
    """Return the README with the medians of the page. Raises :exc:`BenchmarkError`."""
    published = {
        (row.work, row.figure): line
        for heading in ROWS
        for row, line in _published(benchmarks_page, heading).items()
    }
    columns = [_COLUMNS[each] for each in (OTTLA, KAFKA, SYNCED_KAFKA)]
    lines = {
        row: _ranked(row, {each: line[each] for each in columns if line.get(each)})
        for row in README_ROWS
        if (line := published.get((row.work, row.figure)))
    }
    return page.with_block(text, "performance", f"{README_METHOD}\n{_table(lines, columns)}")


def _new_line(row: Row, rounds: Sequence[Round], text: str, *, is_published: bool) -> Line | None:
    """Return nothing if the row was not measured, or not reliably; that must not hide a loss."""
    values = {
        system: [each.figures[row.figure] for each in found]
        for system in SYSTEMS
        if (found := counted(rounds, row.work, system))
    }
    if OTTLA not in values:
        return None
    medians = {system: statistics.median(each) for system, each in values.items()}
    marks = {system: doubt_mark(rounds, row.work, system).strip() for system in values}
    unreliable = {system for system, mark in marks.items() if mark == "‡"}
    ahead = {
        system
        for system, median in medians.items()
        if _best(row, [median, medians[OTTLA]]) != medians[OTTLA]
    }
    # The row makes sense without a figure of the other systems, unless that one beats Ottla.
    if unreliable & {OTTLA, KAFKA, *ahead}:
        if ahead and not is_published:
            raise BenchmarkError(f"{row.work} is an unreliable loss; measure it again")
        return None
    line = {
        _COLUMNS[system]: f"{_digits(medians[system])}{marks[system]}{_spread(values[system])}"
        for system in values.keys() - unreliable
    }
    return line | {_COMMIT: page.origin([each for each in rounds if each.work == row.work], text)}


def _published(text: str, heading: Heading) -> dict[Row, Line]:
    """Return the rows that a section has now."""
    table = re.findall(r"(?m)^\|(.*)\|$", page.block(text, heading.name.lower()))
    if not table:
        return {}
    head, _, *lines = ([cell.strip() for cell in each.split("|")] for each in table)
    found, later_rows = {}, iter(ROWS[heading])  # titles such as "... p99" repeat, so order counts
    for line in lines:
        row = next((each for each in later_rows if each.title == line[0]), None)
        if not row:
            raise BenchmarkError(f'rows.py lacks "{line[0]}" at that place; edit the page to match')
        found[row] = dict(zip(head, line, strict=True))
    return found


def _table(lines: Mapping[Row, Line], columns: Sequence[str]) -> str:
    used = [each for each in columns if any(line.get(each) for line in lines.values())]
    cells = ([row.title, *(line.get(each, "") for each in used)] for row, line in lines.items())
    return markdown([["", *used], *cells])


def _ranked(row: Row, line: Line) -> Line:
    """Return only the medians, with the best in bold."""
    if any("‡" in cell for cell in line.values()):
        raise BenchmarkError(f"README.md is unchanged: {row.work} is unreliable; measure it again")
    medians = {each: float(re.split("[† ]", line[each])[0].replace(",", "")) for each in line}
    best = _best(row, medians.values())
    return {
        column: f"**{_digits(median)}**" if median == best else _digits(median)
        for column, median in medians.items()
    }


def _best(row: Row, values: Iterable[float]) -> float:
    return max(values) if row.figure.endswith("/s") else min(values)


def _spread(values: Sequence[float]) -> str:
    return f" ({_digits(min(values))}–{_digits(max(values))})" if len(values) > 1 else ""


def _digits(value: float) -> str:
    """Return three significant digits, without an exponent."""
    return f"{float(f'{value:.3g}'):,.10g}"
