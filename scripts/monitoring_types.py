"""The types of the signals and alerts in ``scripts/monitoring_signals.py``."""

from typing import Final, NamedTuple

CRITICAL: Final = "critical"
"""Clients fail, or data is in danger."""
WARNING: Final = "warning"


class Alert(NamedTuple):
    """Fires when the query of its signal has met a condition for some time."""

    name: str
    condition: str
    lasting: str
    severity: str
    meaning: str
    remedy: str
    """Markdown, with links as from a page in ``docs``."""
    unless: str = ""
    """What follows PromQL's ``unless``, where another alert names the cause."""


class Signal(NamedTuple):
    """One query."""

    title: str
    query: str
    legend: str = "{{instance}}"
    unit: str = "short"
    """Grafana's name of it."""
    alert: Alert | None = None
    is_tile: bool = False
    """Shown as one number, the sum, that is red if the alert's condition holds."""
    is_ranked: bool = False
    """There may be thousands of series; the panel shows the largest."""
