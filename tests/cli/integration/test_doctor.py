"""``ottla doctor`` finds groups that hang on a real broker, and its bundle has no secret."""

import json
import os
import time

import pytest

from ottla.client import TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from tests.integration.access.closed_broker import PASSWORD, closed_broker
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


@pytest.fixture(scope="module")
def closed(tmp_path_factory):
    with closed_broker(
        tmp_path_factory.mktemp("certificates"),
        offsets_topic_num_partitions="1",
        http_console_connect_worker="http://me:secret-of-url@127.0.0.1:1",
    ) as broker:
        yield broker


def doctor(closed, *arguments):
    where = ["--bootstrap", closed.process.grpc_address, "--ssl-ca-location", closed.authority]
    return run_ottla(
        "doctor",
        *where,
        "--user",
        "ann",
        *arguments,
        status=None,
        env={**os.environ, "OTTLA_PASSWORD": PASSWORD},
    )


@pytest.fixture(scope="module")
def bundle(closed, tmp_path_factory):
    """Made while three groups have, or have not, a record of an hour ago before them."""
    path, options = tmp_path_factory.mktemp("bundle") / "report.json", closed.options()
    with Producer(**options) as producer, Admin(**options) as admin:
        producer.send_and_wait("web", b"secret-record", timestamp_ms=int(time.time() - 3600) * 1000)
        admin.alter_group_offsets("gone", {TopicPartition("web", 0): 0})
        admin.alter_group_offsets("done", {TopicPartition("web", 0): 1})
    with Consumer(
        "web", group_id="stuck", auto_offset_reset="earliest", enable_auto_commit=False, **options
    ) as consumer:
        consumer.getone()
        done = doctor(closed, "--bundle", path)
        consumer.rewind()
    assert done.returncode == 1, done.stderr
    return path


def test_groups_that_are_behind_are_found_with_members_and_without(bundle):
    findings = json.loads(bundle.read_text())["findings"]

    assert [(f["severity"], f["command"]) for f in findings if f["check"] == "groups"] == [
        ("warning", "ottla group lag stuck"),
        ("note", "ottla group lag gone"),
    ]


def test_bundle_has_settings_and_what_changed(bundle):
    facts = json.loads(bundle.read_text())["facts"]

    assert facts["broker_settings"]["0"]["authorizer.enable"] == "true"
    assert "topics_created" in {change["kind"] for change in facts["recent_changes"]}
    assert facts["unseen"] == []


def test_bundle_has_the_log_of_the_broker_without_users(bundle):
    events = json.loads(bundle.read_text())["logs"]["0"]["events"]

    assert "broker.started" in {each["event"] for each in events}
    assert {each["principal"] for each in events if "principal" in each} == {"(withheld)"}


@pytest.mark.parametrize("secret", [PASSWORD, "secret-of-url", "secret-record", "User:robot"])
def test_bundle_has_no_secret(bundle, secret):
    assert secret not in bundle.read_text()


def test_bundle_replaces_no_file(closed, tmp_path):
    (tmp_path / "mine").write_text("mine")

    done = doctor(closed, "--bundle", tmp_path / "mine")

    assert (done.returncode, (tmp_path / "mine").read_text()) == (2, "mine")
    assert "File exists" in done.stderr
