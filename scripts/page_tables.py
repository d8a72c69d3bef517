"""Keeps the generated part of a page: what stands below a marker is made from the code.

What stands above the marker is written by hand and left alone.
"""

import argparse
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path

DOCS = Path(__file__).resolve().parent.parent / "docs"


def run(
    page: Path,
    generate: Callable[[], Iterable[str]],
    description: str | None,
    *,
    beside: Mapping[Path, str] | None = None,
) -> int:
    """Write the page and the files ``beside`` it, or with ``--check`` compare; 1 if stale."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--check", action="store_true", help="compare and change nothing")
    check: bool = parser.parse_args().check
    script = Path(sys.argv[0]).name
    marker = f"<!-- below: made by scripts/{script} -->\n"
    text = page.read_text()
    by_hand, found, _ = text.partition(marker)
    assert found, f"{page} has lost its marker"
    fresh = by_hand + marker + "".join(f"{line}\n" for line in generate())
    for path, content in {page: fresh, **(beside or {})}.items():
        if not check:
            path.write_text(content)
        elif path.read_text() != content:
            print(f"{path} is stale; run {script}", file=sys.stderr)
            return 1
    return 0


def table(head: tuple[str, ...], rows: Iterable[tuple[str, ...]]) -> Iterator[str]:
    """Yield the lines of a table."""
    yield f"| {' | '.join(head)} |"
    yield f"| {' | '.join('---' for _ in head)} |"
    for row in rows:
        yield f"| {' | '.join(cell.replace('|', chr(92) + '|') for cell in row)} |"
