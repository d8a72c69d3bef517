"""A metric at a scrape. Its series are computed while the page is written, a few per turn."""

from collections.abc import Iterable, Sequence

from msgspec import Struct

type Series = Iterable[tuple[tuple[str, ...], float]]
"""The label values and the value of each series."""


class Metric(Struct, frozen=True):
    """A counter if its name ends in ``_total``, and otherwise a gauge."""

    name: str
    text: str
    labels: Sequence[str]
    series: Series


def single(name: str, text: str, value: float) -> Metric:
    """Return a metric without labels."""
    return Metric(name, text, (), [((), value)])
