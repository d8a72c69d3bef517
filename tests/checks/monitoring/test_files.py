"""promtool accepts the project's files, and no alert is without a test."""

import json
import re
import subprocess
from pathlib import Path

import pytest

from tests.checks.monitoring.prometheus import FILES, program

pytestmark = pytest.mark.monitoring


@pytest.mark.parametrize(("kind", "name"), [("config", "prometheus.yml"), ("rules", "alerts.yml")])
def test_promtool_accepts(kind, name):
    subprocess.run([program("promtool"), "check", kind, "--lint-fatal", FILES / name], check=True)


def test_every_alert_is_caused_by_a_test():
    tests = "".join(path.read_text() for path in Path(__file__).parent.glob("test_*.py"))
    alerts = set(re.findall(r"alert: (\w+)", (FILES / "alerts.yml").read_text()))

    assert set(re.findall(r'(?:causing|wait_firing)\(\s*"(\w+)"', tests)) == alerts


@pytest.mark.parametrize(("left_out", "firing"), [(5, 1), (0, 0)])
def test_first_dead_letter_of_a_queue_that_was_omitted_fires_the_alert(tmp_path, left_out, firing):
    labels = 'job="ottla", instance="0"'
    series = {
        f"ottla_share_partitions_left_out{{{labels}}}": f"{left_out}x20",
        f'ottla_share_dead_letters_total{{{labels}, group="last"}}': "_x10 1x10",
    }
    count = {
        "expr": 'count(ALERTS{alertname="OttlaDeadLetters", alertstate="firing"}) or vector(0)',
        "eval_time": "13m",
        "exp_samples": [{"labels": "{}", "value": firing}],
    }
    test = {
        "interval": "1m",
        "input_series": [{"series": name, "values": values} for name, values in series.items()],
        "promql_expr_test": [count],
    }
    file = tmp_path / "test.yml"
    file.write_text(json.dumps({"rule_files": [str(FILES / "alerts.yml")], "tests": [test]}))

    subprocess.run([program("promtool"), "test", "rules", file], check=True)
