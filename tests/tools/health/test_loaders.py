"""A loader's stopped table and unavailable destination are errors in health checks and metrics."""

import pytest

from ottla.cli.doctor.bundle import write_bundle
from ottla.tools.connect import loaders
from ottla.tools.connect.metrics import ConnectMetrics
from ottla.tools.connect.reports import reports_for_checks
from tests.tools.connect.fake_worker import FakeWorker
from tests.tools.health.test_connectors import facts, findings


@pytest.fixture
def worker():
    with FakeWorker() as running:
        running.answer("PUT", "/connectors/load/config", {"connector.class": loaders.CLASS})
        yield running


@pytest.mark.parametrize(
    ("loads", "expected"),
    [
        ({}, []),
        ({"stopped": {"t": "why"}}, ["ERROR Connector load has stopped loading topic t: why."]),
        ({"error": "refused"}, ["ERROR Connector load cannot query its database: refused."]),
    ],
)
def test_finding_and_metric_agree(worker, tmp_path, loads, expected):
    worker.loads = loads

    families = ConnectMetrics(worker.url, tmp_path).collect()
    metrics = {sample.name: sample.value for each in families for sample in each.samples}

    assert findings(reports=reports_for_checks(worker.url, tmp_path)) == expected
    assert metrics["ottla_connect_is_failing"] == bool(expected)


def test_bundle_omits_the_reason_which_may_quote_a_record(worker, tmp_path):
    worker.loads = {"stopped": {"t": "invalid input: ann@example.com"}}

    write_bundle(tmp_path / "bundle", facts(reports=reports_for_checks(worker.url, tmp_path)), {})

    assert "ann@" not in (tmp_path / "bundle").read_text()
