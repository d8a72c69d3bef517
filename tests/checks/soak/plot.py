"""Draws a run's measurements, with a panel for each measure."""

from pathlib import Path

from matplotlib.figure import Figure

from tests.checks.soak.measurements import MEASURES, STEADY, Series


def plot(series: Series, minutes: float, path: Path) -> None:
    figure = Figure(figsize=(14, 12), layout="constrained")
    figure.suptitle(f"The brokers restart, except {STEADY}. The two shaded thirds are compared.")
    panels = dict(zip(MEASURES, figure.subplots(len(MEASURES) // 2, 2).flat, strict=True))
    for (kind, name), points in sorted(series.items()):
        style = {"linewidth": 1.6, "zorder": 3} if name == STEADY else {"linewidth": 0.7}
        panels[kind].plot(*zip(*points, strict=True), label=name, **style)
    for kind, panel in panels.items():
        panel.set(title=kind.name, xlabel="minutes", xlim=(0, minutes))
        for third in (1, 2):
            panel.axvspan(third * minutes / 3, minutes, color="black", alpha=0.04, linewidth=0)
        panel.grid(axis="y", alpha=0.3)
        panel.legend(loc="lower right", ncols=3)
    figure.savefig(path)
