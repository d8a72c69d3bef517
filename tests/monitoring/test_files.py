"""promtool accepts the project's files, and no alert is without a test."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.monitoring.prometheus import FILES, program

pytestmark = pytest.mark.monitoring


@pytest.mark.parametrize(("kind", "name"), [("config", "prometheus.yml"), ("rules", "alerts.yml")])
def test_promtool_accepts(kind, name):
    subprocess.run([program("promtool"), "check", kind, "--lint-fatal", FILES / name], check=True)


def test_every_alert_is_caused_by_a_test():
    tests = "".join(path.read_text() for path in Path(__file__).parent.glob("test_*.py"))
    alerts = set(re.findall(r"alert: (\w+)", (FILES / "alerts.yml").read_text()))

    assert set(re.findall(r'(?:causing|wait_firing)\(\s*"(\w+)"', tests)) == alerts
