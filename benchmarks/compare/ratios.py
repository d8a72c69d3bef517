"""The table of a comparison.

The machine's speed drifts, so a ratio is taken within each round, between two adjacent turns. The
table shows the median of these ratios, with the lowest and the highest.
"""

import statistics
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from benchmarks.peers.results import Round
from benchmarks.peers.table import short

_TITLES: Final = {
    "p50": "median, ms",
    "p99": "p99, ms",
    "end-to-end p50": "end to end, median, ms",
    "end-to-end p99": "end to end, p99, ms",
    "brokers us": "brokers' CPU per record, µs",
    "client us": "clients' CPU per record, µs",
    "ms/MB": "brokers' CPU, ms/MB",
    "client ms/MB": "clients' CPU, ms/MB",
    "CPU %": "CPU of a broker, % of a core",
    "MB": "memory of a broker, MB",
}
_OMITTED: Final = {"compilers ms/MB", "MB/s", "min"}
_HEAD: Final = ("workload", "figure", "base", "new", "new/base", "spread", "")


def table(rounds: Sequence[Round], base: str, new: str) -> str:
    """Return aligned text, with a row per figure of each workload that both versions have run."""
    by_work: defaultdict[str, defaultdict[str, list[Round]]] = defaultdict(
        lambda: defaultdict(list)
    )
    for each in rounds:
        by_work[each.work][each.system].append(each)
    rows = [_HEAD]
    for work, found in by_work.items():
        if pairs := list(zip(found[base], found[new], strict=False)):
            rows += _rows(work, pairs)
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return "\n".join(
        "  ".join(
            f"{cell:{align}{width}}"
            for cell, align, width in zip(row, "<<>>><<", widths, strict=True)
        ).rstrip()
        for row in rows
    )


def _rows(work: str, pairs: Sequence[tuple[Round, Round]]) -> Iterator[tuple[str, ...]]:
    disturbed = sum(bool(base.doubts or new.doubts) for base, new in pairs)
    note = f"other processes disturbed {disturbed} of {len(pairs)} rounds" if disturbed else ""
    for figure in pairs[0][0].figures:
        if figure in _OMITTED:
            continue
        values = [(base.figures[figure], new.figures[figure]) for base, new in pairs]
        medians = (short(statistics.median(side)) for side in zip(*values, strict=True))
        ratios = [new / base for base, new in values if base > 0]
        ratio = f"{statistics.median(ratios):.2f}" if ratios else ""
        spread = f"{min(ratios):.2f} to {max(ratios):.2f}" if len(ratios) > 1 else ""
        yield (work, _TITLES.get(figure, figure), *medians, ratio, spread, note)
        work = note = ""
