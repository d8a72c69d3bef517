"""Health checks and metrics judge a connector alike, and a missing worker is an error."""

import pytest

from ottla.cli.doctor.bundle import write_bundle
from ottla.model.replacing import replace
from ottla.tools.connect.metrics import ConnectMetrics
from ottla.tools.connect.reports import reports_for_checks
from ottla.tools.health.checks import examine
from ottla.tools.health.connector_facts import ConnectFacts
from tests.tools.connect.fake_worker import FakeWorker
from tests.tools.health.test_checks import GB, SOUND


@pytest.fixture
def worker():
    with FakeWorker() as running:
        running.capture("shop")
        yield running


def facts(**connect):
    return replace(SOUND, connect=ConnectFacts(worker="http://worker:8083", **connect))


def findings(**connect):
    return [f"{each.severity.name} {each.problem}" for each in examine(facts(**connect))]


@pytest.mark.parametrize(
    ("slot", "trace", "expected"),
    [
        ({"retained_bytes": GB}, "", ""),
        ({}, "", ""),
        ({"retained_bytes": 2 * GB}, "", "WARNING Connector shop makes PostgreSQL retain 2.0 GB"),
        ({"retained_bytes": 600, "limit_bytes": 1000}, "", "WARNING Connector shop makes"),
        ({"error": "refused"}, "", "ERROR Connector shop cannot query its database: refused"),
        ({"error": "no login"}, "a.B: no login", "ERROR Connector shop has failed: no login"),
        ({"is_lost": True}, "a.B: gone", "ERROR Connector shop has lost its replication slot"),
    ],
)
def test_finding_and_metric_agree(worker, tmp_path, slot, trace, expected):
    worker.slot = slot
    worker.fail("shop", trace)

    found = findings(reports=reports_for_checks(worker.url, tmp_path))
    families = ConnectMetrics(worker.url, tmp_path).collect()
    metrics = {sample.name: sample.value for each in families for sample in each.samples}

    assert [each[: len(expected)] for each in found] == [expected] * bool(expected)
    assert metrics["ottla_connect_is_failing"] == expected.startswith("ERROR")
    assert metrics["ottla_connect_is_retaining_too_much_wal"] == expected.startswith("WARNING")


def test_table_that_is_not_followed_is_a_warning(worker, tmp_path):
    worker.offsets = [{"partition": {"ottla": "tables"}, "offset": {"warning a": "no key"}}]

    (found,) = findings(reports=reports_for_checks(worker.url, tmp_path))

    assert found.startswith("WARNING Connector shop has 1 warning")


@pytest.mark.parametrize(
    ("connect", "expected"),
    [
        ({}, []),
        ({"recorded": ["shop"]}, ["ERROR"]),
        ({"recorded": ["shop"], "has_workers": None}, []),
        ({"recorded": ["shop"], "has_workers": True}, ["NOTE"]),
        ({"recorded_as_failed": ["shop"], "has_workers": True}, ["ERROR", "NOTE"]),
        ({"is_configured": True}, ["WARNING"]),
        ({"is_configured": True, "has_workers": True}, ["NOTE"]),
        ({"is_configured": True, "has_workers": None}, ["NOTE"]),
    ],
)
def test_worker_that_does_not_respond_is_judged_by_what_the_cluster_has(connect, expected):
    assert [each.split()[0] for each in findings(**connect)] == expected


@pytest.mark.parametrize("url", ["worker", "http://127.0.0.1:port", "http://["])
def test_invalid_address_counts_as_no_response(url, tmp_path):
    assert reports_for_checks(url, tmp_path) is None


def test_bundle_names_a_failed_connector_without_its_error(worker, tmp_path):
    worker.fail("shop", "a.B: cannot convert ann@example.com")
    found = facts(reports=reports_for_checks(worker.url, tmp_path))

    write_bundle(tmp_path / "bundle", found, {})

    text = (tmp_path / "bundle").read_text()
    assert ("shop has failed" in text, "ann@" in text) == (True, False)
