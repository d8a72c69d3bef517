"""Writes the tables into docs/benchmarks.md and the README, each independently of the others."""

from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from benchmarks.manual import pieces, rows
from benchmarks.manual.tables import Origin, UnpublishableError, with_block
from benchmarks.peers.results import Round

PAGES: Final = {"docs/benchmarks.md": rows.MANUAL, "README.md": (rows.README,)}


def write(
    root: Path,
    rounds: Sequence[Round],
    current: Origin,
    draw: Callable[[Sequence[Round], Path], object],
) -> list[str]:
    """Write every table that may be published, and return a message for each of the others."""
    problems = []
    for name, tables in PAGES.items():
        page = root / name
        for table in tables:
            try:
                text = table.text(rounds, current)
            except UnpublishableError as error:
                names = ",".join(pieces.by_piece(error.scenarios))
                problems.append(f"{name}: {error}; repeat with `make bench-manual ONLY={names}`")
            else:
                page.write_text(with_block(page.read_text(), table.marker, text))
                if table.has_plot:
                    draw(table.select(rounds), page.parent)
    return problems
