"""Values as the points of a line, for a picture in a page (SVG)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

LINE_WIDTH: Final = 600
LINE_HEIGHT: Final = 80


def line_through(values: Sequence[int], highest: int = 0) -> str:
    """Return the points of a line through ``values``, for an SVG; empty if there is none yet."""
    if not values:
        return ""
    highest = max(*values, highest, 1)
    if len(values) == 1:
        values = [*values, *values]  # one point is not drawn
    step = LINE_WIDTH / (len(values) - 1)
    return " ".join(
        f"{index * step:.1f},{LINE_HEIGHT - 2 - value * (LINE_HEIGHT - 4) / highest:.1f}"
        for index, value in enumerate(values)
    )
