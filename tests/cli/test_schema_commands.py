"""``ottla schema`` works with a real registry: the cluster's, and one that is named by its URL."""

import json
import signal
import subprocess
import sys
import threading
from pathlib import Path

import pytest

from ottla.testing.sandbox import OttlaCluster
from tests.client.schemas.fake_registry import FakeRegistry
from tests.common.schemas.examples import OPTIONAL, record
from tests.integration.advice.user import User

pytestmark = [pytest.mark.integration, pytest.mark.slow]

FIRST, SECOND, BROKEN = record(id="int"), record(id="int", note=OPTIONAL), record(id="string")


@pytest.fixture(scope="module")
def cluster():
    with OttlaCluster(1) as running:
        yield running


@pytest.fixture
def user(cluster, capfd, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    for name, schema in {"first": FIRST, "second": SECOND, "broken": BROKEN}.items():
        Path(f"{name}.avsc").write_text(schema.text)
    made = User(capfd, monkeypatch)
    made.connect_to(cluster.grpc)
    return made


@pytest.fixture
def subject(user, request):
    """A subject with two versions."""
    name = f"{request.node.name}/value"
    for file in ("first.avsc", "second.avsc"):
        user.run("schema", "register", name, file)
    return name


def document(user, *arguments, status=0):
    return json.loads(user.run("schema", *arguments, "--json", status=status).splitlines()[0])


def test_registering_again_changes_nothing(user, subject):
    assert "already registered as version 1" in user.run(
        "schema", "register", subject, "first.avsc"
    )
    assert [each["version"] for each in document(user, "list", subject)] == [1, 2]


def test_list_has_the_latest_version_of_each_subject(user, subject):
    (row,) = user.run("schema", "list", "--prefix", subject).splitlines()
    name, version, _, schema_type = row.split("\t")
    assert (name, version, schema_type) == (subject, "2", "AVRO")


def test_show_prints_the_registered_text_by_version_and_by_id(user, subject):
    first = document(user, "show", subject, "--version", "1")
    assert first["schema"] == FIRST.text
    assert user.run("schema", "show", "--id", first["id"]).startswith(f"{FIRST.text}\n")


def test_check_has_a_status_for_each_outcome_and_registers_nothing(user, subject):
    Path("invalid.avsc").write_text('{"type": "recrod"}')
    Path("third.avsc").write_text(record(id="long").text)

    assert "is compatible" in user.run("schema", "check", subject, "third.avsc")
    assert "first version" in user.run("schema", "check", "new", "first.avsc")
    assert "Order.id" in user.run("schema", "check", subject, "broken.avsc", status=3)
    assert "invalid.avsc" in user.run("schema", "check", "new", "invalid.avsc", status=4)
    assert "cannot read" in user.run("schema", "check", subject, "missing.avsc", status=1)
    user.run("schema", "check", subject, "first.avsc", "--version", "9", status=1)
    assert len(document(user, "list", subject)) == 2


def test_added_logical_type_fails_unless_it_is_forced(user, subject):
    day = {"type": "int", "logicalType": "date"}
    Path("dated.avsc").write_text(record(id={"type": day}).text)

    for command in ("check", "register"):
        said = user.run("schema", command, subject, "dated.avsc", status=3)
        assert "Order.id: old values of" in said
    assert len(document(user, "list", subject)) == 2
    user.run("schema", "register", subject, "dated.avsc", "--force")
    assert len(document(user, "list", subject)) == 3


def test_subject_level_decides_what_is_registered(user, subject):
    assert "Order.id" in user.run("schema", "register", subject, "broken.avsc", status=3)
    user.run("schema", "compatibility", subject, "--set", "none", "--yes")
    user.run("schema", "register", subject, "broken.avsc")

    for _ in range(2):
        after = document(user, "compatibility", subject, "--reset")
        assert (after["compatibility"], after["inherited"]) == ("BACKWARD", True)


def test_read_only_mode_rejects_new_versions(user, subject):
    user.run("schema", "mode", subject, "--set", "READONLY")
    Path("third.avsc").write_text(record(id="long").text)
    assert "read-only" in user.run("schema", "register", subject, "third.avsc", status=1)


def test_reference_without_a_version_is_the_latest(user):
    Path("money.proto").write_bytes(b'\xef\xbb\xbfsyntax = "proto3";\r\nmessage Money {}\r\n')
    Path("bill.proto").write_text(
        'syntax = "proto3"; import "money.proto"; message Bill { Money total = 1; }'
    )
    bill = ("schema", "register", "bill", "bill.proto", "--reference", "money.proto=a:money")
    user.run(*bill, status=4)
    user.run("schema", "register", "a:money", "money.proto")
    user.run(*bill)

    assert document(user, "show", "bill")["references"] == [
        {"name": "money.proto", "subject": "a:money", "version": 1}
    ]


def test_diff_compares_the_last_two_versions_or_a_file(user, subject):
    assert '+      "name": "note",' in user.run("schema", "diff", subject)
    assert '-      "name": "note",' in user.run("schema", "diff", subject, "2", "1")
    assert "no differences" in user.run("schema", "diff", subject, "--file", "second.avsc")


def test_control_characters_of_a_schema_do_not_reach_the_terminal(user):
    Path("a.proto").write_text('syntax = "proto3"; // \x1b[2J\nmessage A {}')
    Path("b.proto").write_text('syntax = "proto3";\nmessage A {}')
    user.run("schema", "register", "escapes", "a.proto")

    assert r"\x1b[2J" in user.at_terminal("schema", "show", "escapes")
    assert r"\x1b[2J" in user.run("schema", "diff", "escapes", "--file", "b.proto")


def test_deletion_needs_confirmation(user, subject):
    assert "add --yes" in user.run("schema", "delete", subject, status=1)
    assert len(document(user, "list", subject)) == 2


def test_deletion_is_soft_unless_it_is_permanent(user, subject):
    user.run("schema", "delete", subject, "--version", "latest", "--yes")
    listed = document(user, "list", subject, "--deleted")
    assert [each["deleted"] for each in listed] == [False, True]
    assert "--permanent" in user.run("schema", "delete", subject, "--version=2", "--yes", status=1)

    assert document(user, "delete", subject, "--permanent", "--yes")["versions"] == [1, 2]
    assert document(user, "list", "--prefix", subject, "--deleted") == []


def test_copy_fills_another_registry_and_reports_a_conflict(user, subject, cluster, ottla_broker):
    target = ("--schema-registry", ottla_broker.schema_registry_url)
    copy = ("copy", "--from", cluster.schema_registry_url, "--prefix", subject, *target)
    assert document(user, *copy, "--dry-run")["copied_versions"] == 2
    assert document(user, "list", *target) == []

    assert "copied 2 of 2 versions" in user.run("schema", *copy)
    assert "copied 0 of 2 versions" in user.run("schema", *copy)
    assert document(user, "list", subject, *target) == document(user, "list", subject)

    for where, kind in ((target, "long"), ((), "double")):
        Path("third.avsc").write_text(record(id=kind).text)
        user.run("schema", "register", subject, "third.avsc", *where)
    assert "nothing was changed" in user.run("schema", *copy, status=1)


class HangingRegistry(FakeRegistry):
    """An empty registry that has modes, and does not respond to an import until it is released."""

    def __init__(self):
        super().__init__()
        self.modes = {}
        self.is_importing, self.released = threading.Event(), threading.Event()

    def respond(self, method, path, body):
        if method == "POST":
            self.is_importing.set()
            self.released.wait(60)
        elif method == "PUT" and path.startswith("/mode/"):
            self.modes[path] = body["mode"]
            return body
        elif method == "PUT" and path == "/schemas/next-id":
            return body
        elif method == "DELETE":
            return {"mode": self.modes.pop(path)}
        return {} if method == "PUT" else super().respond(method, path, body)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signal_leaves_no_subject_in_import_mode(subject, cluster, number):
    with HangingRegistry() as target:
        copy = ["copy", "--from", cluster.schema_registry_url, "--prefix", subject]
        with subprocess.Popen(
            [sys.executable, "-m", "ottla", "schema", *copy, "--schema-registry", target.url],
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
        ) as process:
            assert target.is_importing.wait(40)
            assert list(target.modes.values()) == ["IMPORT"]
            process.send_signal(number)
        target.released.set()

    assert (process.returncode, target.modes) == (128 + number, {})
