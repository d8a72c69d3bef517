"""Draw counts as a page of its own: a row for each country, a column for each minute."""

import time
from collections.abc import Iterator, Mapping

Counts = Mapping[tuple[str, int], int]

LEFT, TOP, WIDTH, HEIGHT, GAP = 90, 34, 800, 84, 22

PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Page views a minute</title>
<style>
  :root {{ color-scheme: light dark;
    --back: light-dark(#fff, #12181f); --ink: light-dark(#1c2733, #e4eaf0);
    --faint: light-dark(#5d6b78, #93a1ae); --rule: light-dark(#dfe4e8, #2b3640);
    --bar: light-dark(#8cc5d6, #27667a); --mark: light-dark(#b3261e, #ff9d8f) }}
  body {{ margin: 2rem auto; max-width: 920px; padding: 0 1rem; background: var(--back);
    color: var(--ink); font: 16px/1.5 system-ui, sans-serif }}
  h1 {{ font-size: 1.5rem; margin: 0 }}
  p {{ margin: .25rem 0 1.5rem; color: var(--faint) }}
  div {{ overflow-x: auto }}
  svg {{ display: block; width: 100%; min-width: 640px; font-size: 13px; fill: var(--ink) }}
  .faint {{ fill: var(--faint) }} .rule {{ stroke: var(--rule) }} .bar {{ fill: var(--bar) }}
  .sent {{ stroke: var(--ink); stroke-width: 1.5 }}
  .killed {{ stroke: var(--mark); stroke-dasharray: 4 3 }} .mark {{ fill: var(--mark) }}
</style>
<h1>Page views a minute</h1>
<p>{summary} Bars: what the instances counted. Lines on top: what was sent.</p>
<div><svg viewBox="0 0 {width} {height}" role="img" aria-label="{summary}">
{shapes}
</svg></div>
</html>
"""


def draw(counted: Counts, sent: Counts, start_ms: int, *, killed: int) -> str:
    """Return the page; an instance was killed at the beginning of the minute ``killed``."""
    rows = sorted({country for country, _ in sent})
    return PAGE.format(
        summary=f"{sum(counted.values()):,} of {sum(sent.values()):,} views were counted.",
        width=LEFT + WIDTH + 10,
        height=TOP + len(rows) * (HEIGHT + GAP) + 10,
        shapes="\n".join(_shapes(counted, sent, rows, start_ms, killed)),
    )


def _shapes(
    counted: Counts, sent: Counts, rows: list[str], start_ms: int, killed: int
) -> Iterator[str]:
    minutes = 1 + max(minute for _, minute in sent)
    step = WIDTH / minutes
    highest = max(*counted.values(), *sent.values())
    bottom = TOP + len(rows) * (HEIGHT + GAP) - GAP
    for row, country in enumerate(rows):
        base = TOP + HEIGHT + row * (HEIGHT + GAP)
        most = max(views for (name, _), views in sent.items() if name == country)
        yield f'<text x="0" y="{base - 18}">{country}</text>'
        yield f'<text class="faint" x="0" y="{base}">up to {most}</text>'
        yield f'<path class="rule" d="M{LEFT} {base + 0.5}h{WIDTH}"/>'
        for minute in range(minutes):
            x = LEFT + minute * step
            views, expected = counted.get((country, minute), 0), sent.get((country, minute), 0)
            height, line = HEIGHT * views / highest, base - HEIGHT * expected / highest
            yield (
                f"<g><title>{country}, {_clock(start_ms, minute)}: {views} counted, "
                f'{expected} sent</title><rect class="bar" x="{x:.1f}" y="{base - height:.1f}" '
                f'width="{step - 1:.1f}" height="{height:.1f}"/>'
                f'<path class="sent" d="M{x:.1f} {line:.1f}h{step - 1:.1f}"/></g>'
            )
    for minute in range(-start_ms // 60_000 % 10, minutes, 10):
        x = LEFT + minute * step
        yield f'<text class="faint" x="{x}" y="{bottom + 18}">{_clock(start_ms, minute)}</text>'
    x = LEFT + killed * step - 0.5
    yield f'<path class="killed" d="M{x} {TOP - 14}V{bottom}"/>'
    yield f'<text class="mark" x="{x + 6}" y="{TOP - 6}">an instance is killed</text>'


def _clock(start_ms: int, minute: int) -> str:
    return time.strftime("%H:%M", time.localtime(start_ms / 1000 + minute * 60))
