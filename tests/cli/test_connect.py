"""``ottla connect`` asks a worker, keeps passwords to itself, and says what went wrong."""

import json

import pytest

from ottla.cli.main import run
from ottla.tools.connect.worker_client import WorkerClient
from tests.tools.connect.fake_worker import FakeWorker

ADDRESS = "postgres://ann@127.0.0.1/store"


@pytest.fixture
def worker(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    with FakeWorker() as running:
        monkeypatch.setenv("OTTLA_CONNECT_WORKER", running.url)
        yield running


def connect(*arguments):
    return run(["connect", *arguments])


def test_password_is_in_a_file_of_the_user_alone(worker, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("PGPASSWORD", "geheim")

    assert connect("add", "shop", "--from", ADDRESS) == 0

    file = tmp_path / "ottla/connect/secrets/shop/database.password"
    reference = worker.configs["shop"]["database.password"]
    assert reference == f"${{directory:{file.parent}:database.password}}"
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("geheim", 0o600)
    assert capsys.readouterr().out == "shop is running; its topics begin with 'shop.'\n"


def test_script_drops_no_slot_without_a_yes(worker, capsys):
    connect("add", "shop", "--from", ADDRESS)

    assert connect("remove", "shop") == 1

    assert "drops the replication slot of shop" in capsys.readouterr().err
    assert (list(worker.configs), worker.offsets_forgotten) == (["shop"], [])


def test_removed_connector_leaves_neither_slot_nor_offsets_nor_password(worker, tmp_path):
    connect("add", "shop", "--from", "postgres://ann:geheim@127.0.0.1/store")

    assert connect("remove", "shop", "--yes") == 0

    assert worker.configs == {}
    assert worker.offsets_forgotten == worker.publications_dropped == ["shop"]
    assert list((tmp_path / "ottla/connect/secrets").iterdir()) == []


def test_existing_connector_is_changed_only_with_replace(worker, capsys):
    connect("add", "shop", "--from", ADDRESS)

    assert connect("add", "shop", "--from", ADDRESS, "--table", "users") == 1
    assert "--replace" in capsys.readouterr().err
    assert connect("add", "shop", "--from", ADDRESS, "--table", "users", "--replace") == 0
    assert worker.configs["shop"]["table.include.list"] == "public.users"


def test_key_index_applies_to_the_topics_of_a_database_only(worker):
    assert connect("add", "shop", "--from", ADDRESS, "--key-index") == 0
    assert worker.configs["shop"]["topic.creation.default.key.index"] == "true"
    assert connect("add", "b", "--from", "kafka://127.0.0.1:1", "--topic", "t", "--key-index") == 2


@pytest.mark.parametrize(("first", "other"), [([], ["--key-index"]), (["--key-index"], [])])
def test_replace_cannot_change_the_format_of_keys(worker, first, other):
    connect("add", "shop", "--from", ADDRESS, *first)

    assert connect("add", "shop", "--from", ADDRESS, "--replace", *other) == 1
    assert connect("add", "shop", "--from", ADDRESS, "--replace", *first) == 0


def secrets_in(folder):
    return [file.read_text() for file in folder.glob("ottla/connect/secrets/*/*")]


def test_database_that_fails_the_check_gets_no_connector(worker, tmp_path, capsys):
    worker.findings["check"] = ["wal_level is replica", "table public.a has no primary key"]

    assert connect("add", "shop", "--from", "postgres://ann:geheim@127.0.0.1/store") == 1
    assert "replica; table public.a has no primary key; nothing" in capsys.readouterr().err
    assert (worker.configs, secrets_in(tmp_path)) == ({}, [])


@pytest.mark.extended
@pytest.mark.parametrize(("invalid", "kept"), [("", "second"), ("no such user", "first")])
def test_replace_keeps_only_the_password_in_use(worker, tmp_path, invalid, kept):
    connect("add", "shop", "--from", "postgres://ann:first@127.0.0.1/store")
    worker.invalid = invalid

    connect("add", "shop", "--from", "postgres://ann:second@127.0.0.1/store", "--replace")

    assert (secrets_in(tmp_path), worker.states["shop"]) == ([kept], "RUNNING")


@pytest.mark.extended
def test_replace_does_not_report_the_old_failure(worker):
    connect("add", "shop", "--from", ADDRESS)
    worker.fail("shop", "a.B: record too large")

    assert connect("add", "shop", "--from", ADDRESS, "--replace") == 0


def test_replace_leaves_a_paused_connector_paused(worker):
    connect("add", "shop", "--from", ADDRESS)
    connect("pause", "shop")

    assert connect("add", "shop", "--from", ADDRESS, "--replace") == 0
    assert worker.states["shop"] == "PAUSED"


def test_worker_without_the_plugin_leaves_the_publication_to_the_user(worker, capsys):
    connect("add", "shop", "--from", ADDRESS)
    worker.has_plugin = False

    assert connect("remove", "shop", "--yes") == 0
    assert "DROP PUBLICATION IF EXISTS ottla_shop;" in capsys.readouterr().err


def test_list_shows_how_copies_differ(worker, capsys):
    connect("add", "shop", "--from", ADDRESS)
    connect("add", "copy", "--from", "kafka://127.0.0.1:1", "--topic", "a")
    worker.findings["differences"] = ["topic a differs"]
    worker.offsets = [
        {"partition": {"ottla": "tables"}, "offset": {"warning a": "truncated", "shape a": "1"}}
    ]
    capsys.readouterr()

    connect("list")

    why = [line.rpartition("\t")[2] for line in capsys.readouterr().out.splitlines()]
    assert why == ["warning: topic a differs", "warning: truncated"]


def test_list_shows_the_progress_of_a_snapshot(worker, capsys):
    worker.capture("shop")
    progress = {"rows": "1200", "estimated_rows": "5000", "table": "public.a", "phase": "copying"}
    worker.offsets = [{"partition": {"ottla": "snapshot"}, "offset": progress}]

    connect("list")

    shown = "in progress: 1,200 of about 5,000 rows; public.a: copying"
    assert capsys.readouterr().out == f"shop\tsource\trunning\t1\t\t{shown}\n"


def test_wait_ends_for_a_connector_whose_snapshot_stored_no_progress(worker):
    worker.capture("shop")
    worker.offsets = [{"partition": {"server": "shop"}, "offset": {"lsn": 7}}]

    assert connect("add", "shop", "--from", ADDRESS, "--replace", "--wait") == 0


def test_failed_snapshot_fails_its_command(worker, capsys):
    worker.capture("shop")
    worker.snapshot["failure"] = "permission denied"

    assert connect("snapshot", "shop") == 1
    assert "failed at 1970-01-01 00:00:00 UTC: permission denied" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"states": {"shop": "PAUSED"}}, "shop is paused"),
        ({"traces": {"shop": "a.B: no login"}}, "shop has failed: no login"),
        ({"configs": {"shop": {}}}, "--from postgres://"),
        ({"has_plugin": False}, "upgrade and restart it"),
        ({"findings": {"check-snapshot": ["no such table"]}}, "no such table; nothing was"),
    ],
)
def test_snapshot_that_cannot_be_taken_is_not_requested(worker, capsys, change, said):
    worker.capture("shop")
    vars(worker).update(change)

    assert connect("snapshot", "shop") == 1
    assert said in capsys.readouterr().err
    assert "ottla.snapshot.request" not in worker.configs["shop"]


@pytest.mark.parametrize("command", [["list"], ["list", "--json"], ["describe", "shop"]])
def test_failure_does_not_show_a_secret_that_its_trace_has(worker, capsys, command):
    connect("add", "shop", "--from", ADDRESS, "--set", "pin=geheim")
    worker.fail("shop", "a.B: geheim is wrong for amqp://ann:other@mq")

    connect(*command)

    shown = capsys.readouterr().out
    assert "[hidden] is wrong for amqp://ann:[hidden]@mq" in shown
    assert "geheim" not in shown + str(worker.configs)


def test_invalid_setting_is_told_in_one_line(worker, capsys):
    worker.invalid = "Connection refused"

    assert connect("add", "shop", "--from", ADDRESS) == 1
    assert capsys.readouterr().err == "ottla: Connection refused\n"


def test_list_says_why_a_connector_failed(worker, capsys):
    connect("add", "shop", "--from", ADDRESS)
    worker.fail("shop", "a.B: it stops\nCaused by: a.C: no such slot\n")
    capsys.readouterr()

    assert connect("list") == 0
    assert capsys.readouterr().out == "shop\tsource\tfailed\t1\tno such slot\n"
    connect("restart", "shop")
    connect("list", "--json")
    assert json.loads(capsys.readouterr().out.splitlines()[-1])[0]["state"] == "RUNNING"


def test_secret_that_stands_in_the_settings_is_not_shown(worker, capsys):
    worker.configs["old"] = {"database.password": "geheim"}
    worker.states["old"] = "PAUSED"

    assert connect("describe", "old") == 0
    assert "geheim" not in capsys.readouterr().out


@pytest.mark.parametrize(
    "text",
    [
        '{"name": "x", "config": {"connector.class": "A", "tasks.max": 2}}',
        '{"connector.class": "A", "tasks.max": "2"}',
        "# a comment\nname=x\nconnector.class = A\n\ntasks.max=2\n",
    ],
)
def test_file_may_be_json_or_properties(worker, tmp_path, text):
    (tmp_path / "file").write_text(text)

    assert connect("add", "any", "--config", str(tmp_path / "file")) == 0
    assert worker.configs["any"] == {"connector.class": "A", "tasks.max": "2"}


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_file_that_windows_saved_is_read(worker, tmp_path, encoding):
    (tmp_path / "file").write_text("connector.class=A\r\n", encoding)

    assert connect("add", "any", "--config", str(tmp_path / "file")) == 0
    assert worker.configs["any"] == {"connector.class": "A"}


def test_file_in_a_code_page_is_rejected_with_its_line(worker, tmp_path, capsys):
    (tmp_path / "file").write_text("connector.class=A\ncity=Wrocław\n", "cp1250")

    assert connect("add", "any", "--config", str(tmp_path / "file")) == 1
    assert "line 2 that are not UTF-8" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["pause", "none"], "Connector none not found"),
        (["add", "a/b", "--from", ADDRESS], "is not a valid connector name"),
        (["add", "a", "--from", ADDRESS, "--set", "ottla.wal.warning.bytes=x"], "ottla.wal"),
        (["add", "a", "--from", "mysql://h/d"], "--config FILE"),
        (["list", "--worker", "http://127.0.0.1:1"], "start one with 'ottla connect up'"),
    ],
)
def test_what_cannot_be_done_is_one_sentence(worker, capsys, arguments, said):
    assert connect(*arguments) == 1
    captured = capsys.readouterr().err
    assert said in captured
    assert captured.count("\n") == 1


def test_request_is_sent_again_while_workers_divide_their_tasks(worker):
    worker.busy = 2
    pauses = []
    WorkerClient(worker.url, pause=pauses.append).create("a", {"connector.class": "A"})

    assert "a" in worker.configs
    assert len(pauses) == 2
