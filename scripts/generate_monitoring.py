#!/usr/bin/env python3
"""Make the alert rules, the dashboard and the list of alerts from scripts/monitoring_signals.py."""

import json
import re
import sys
from collections.abc import Iterator
from typing import Any, Final

from monitoring_signals import ROWS
from monitoring_types import CRITICAL, Alert, Signal
from page_tables import DOCS, run

FOLDER: Final = DOCS.parent / "monitoring"
ALERTS: Final = [(each, each.alert) for row in ROWS.values() for each in row if each.alert]
SOURCE: Final = {"type": "prometheus", "uid": "${datasource}"}
GRID_WIDTH: Final = 24
RANKED_MAX: Final = 10


def sentence(markdown: str) -> str:
    """Return a cell of the table as a sentence for a notification."""
    text = re.sub(r"\[(.+?)\]\((.+?)\)", r"\1 (docs/\2)", markdown)
    return f"{text[0].upper()}{text[1:]}."


def rules() -> Iterator[str]:
    """Yield the lines of Prometheus' file; a string of JSON is one of YAML."""
    yield "# Made by scripts/generate_monitoring.py."
    yield from ("groups:", "  - name: ottla", "    rules:")
    for signal, alert in ALERTS:
        query = f"{signal.query} {alert.condition}"
        if alert.unless:
            query += f" unless {alert.unless}"
        query = query.replace("$job", 'job=~"ottla.*"').replace("$window", "5m")
        query = query.replace("$backup_job", 'job=~"backup-ottla.*"')
        query = query.replace("$connect_job", 'job=~"connect-ottla.*"')
        yield f"      - alert: {alert.name}"
        yield f"        expr: '{query}'"
        yield f"        for: {alert.lasting}"
        yield "        labels:"
        yield f"          severity: {alert.severity}"
        yield "        annotations:"
        yield f"          summary: {json.dumps(sentence(alert.meaning))}"
        yield f"          description: {json.dumps(sentence(alert.remedy))}"


def thresholds(alert: Alert, *, is_count: bool) -> dict[str, Any]:
    """Return colours by the condition of an alert; a step begins at its value."""
    comparison, limit = alert.condition.split()
    bad = "red" if alert.severity == CRITICAL else "orange"
    below, above = ("green", bad) if comparison == ">" else (bad, "green")
    steps = [{"color": below, "value": None}, {"color": above, "value": float(limit) + is_count}]
    return {"mode": "absolute", "steps": steps}


def panel(signal: Signal) -> dict[str, Any]:
    """Return the panel of a signal, without its place."""
    query = signal.query.replace("$job", 'job="$job"').replace("$window", "$__rate_interval")
    query = query.replace("$backup_job", 'job="backup-$job"')
    query = query.replace("$connect_job", 'job="connect-$job"')
    defaults: dict[str, Any] = {"unit": signal.unit, "min": 0}
    made: dict[str, Any] = {"title": signal.title, "datasource": SOURCE}
    if alert := signal.alert:
        made["description"] = f"{alert.name}: {sentence(alert.meaning)} {sentence(alert.remedy)}"
        defaults["thresholds"] = thresholds(alert, is_count=signal.is_tile)
    if signal.is_tile:
        made |= {"type": "stat", "options": {"colorMode": "background", "graphMode": "none"}}
        target = {"expr": f"sum({query})", "instant": True}
        # Without an answer it would be green.
        unknown = {"match": "null", "result": {"text": "unknown", "color": "gray"}}
        defaults["mappings"] = [{"type": "special", "options": unknown}]
    else:
        made |= {"type": "timeseries", "options": {"tooltip": {"mode": "multi", "sort": "desc"}}}
        ranked = f"topk({RANKED_MAX}, {query})" if signal.is_ranked else query
        target = {"expr": ranked, "legendFormat": signal.legend}
    return {**made, "targets": [{"refId": "A", **target}], "fieldConfig": {"defaults": defaults}}


def panels() -> Iterator[dict[str, Any]]:
    """Yield rows and their panels, from left to right."""
    y = 0
    for title, signals in ROWS.items():
        yield {"type": "row", "title": title, "gridPos": {"x": 0, "y": y, "w": GRID_WIDTH, "h": 1}}
        top = y + 1
        for number, signal in enumerate(signals):
            width, height = (4, 3) if signal.is_tile else (8, 7)
            line, x = divmod(number * width, GRID_WIDTH)
            place = {"x": x, "y": top + line * height, "w": width, "h": height}
            yield {**panel(signal), "gridPos": place}
            y = place["y"] + height


def dashboard() -> dict[str, Any]:
    """Return Grafana's model of the dashboard."""
    source = {"name": "datasource", "label": "Source", "type": "datasource", "query": "prometheus"}
    job = {
        "name": "job",
        "label": "Cluster",
        "type": "query",
        "datasource": SOURCE,
        "query": "label_values(ottla_broker_info, job)",
        "refresh": 2,  # when the range of time changes
    }
    return {
        "uid": "ottla",
        "title": "Ottla",
        "description": "Made by scripts/generate_monitoring.py.",
        "schemaVersion": 36,
        "graphTooltip": 1,  # one crosshair in all panels
        "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [source, job]},
        "panels": [{"id": number, **each} for number, each in enumerate(panels(), 1)],
    }


def explanations() -> Iterator[str]:
    """Yield the page's list of alerts; the rules themselves explain each."""
    yield ""
    for severity in sorted({alert.severity for _, alert in ALERTS}):
        names = (f"`{alert.name}`" for _, alert in ALERTS if alert.severity == severity)
        yield f"* **{severity}:** {', '.join(names)}"


if __name__ == "__main__":
    alerts = "".join(f"{line}\n" for line in rules())
    files = {
        FOLDER / "alerts.yml": alerts,
        DOCS.parent / "ottla/cli/deployment/alerts.yml": alerts,  # each plan includes it
        FOLDER / "dashboard.json": json.dumps(dashboard(), indent=2) + "\n",
    }
    sys.exit(run(DOCS / "troubleshooting.md", explanations, __doc__, beside=files))
