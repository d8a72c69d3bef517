"""``ottla connect wait`` ends only when applications can move from another cluster safely."""

import pytest

from ottla.cli.connect.wait import await_copy
from ottla.cli.failure import CommandError
from ottla.cli.main import run
from ottla.tools.connect.mirror import connector_config
from ottla.tools.connect.worker_client import WorkerClient
from tests.tools.connect.fake_worker import FakeWorker


@pytest.fixture
def worker(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    with FakeWorker() as running:
        client = WorkerClient(running.url)
        client.create("copy", connector_config("kafka://127.0.0.1:1", topics=[".*"]))
        client.create("groups", connector_config("kafka://127.0.0.1:1", groups=[".*"]))
        yield running


def partition(**changes):
    return {"topic": "users", "partition": 0, "next": 9, "stable": 9, "end": 9, **changes}


def commit(**changes):
    where = {"group": "billing", "topic": "users", "partition": 0}
    return {**where, "offset": 9, "translated": 0, "has_members": False, **changes}


def seconds_waited(worker, name, topics=(), groups=()):
    pauses = []
    clock = {"pause": pauses.append, "now_s": lambda: sum(pauses)}
    await_copy(worker.url, name, topics=topics, groups=groups, timeout_s=12, **clock)
    return sum(pauses)


def test_copy_is_complete_when_nothing_is_left_and_the_source_has_stopped_growing(worker):
    grown = partition(next=10, stable=10, end=10)
    worker.positions = [[partition(next=8)], [partition()], [grown]]
    worker.offsets = [{"partition": {"topic": "users", "partition": 0}, "offset": {"offset": 7}}]

    assert seconds_waited(worker, "copy") == 3
    assert worker.copied == {"users-0": 7}


def test_group_is_ready_when_its_last_commit_has_had_time_to_be_translated(worker):
    worker.positions = [[commit(offset=8)], [commit()]]

    assert seconds_waited(worker, "groups") == 1 + 10


@pytest.mark.parametrize(
    ("name", "positions", "reason"),
    [
        ("copy", [partition(next=8)], "users-0 has 1 offset left to copy"),
        ("copy", [partition(next=8, stable=8)], "open transaction at offset 8"),
        ("copy", [partition(next=10)], "before what was copied"),
        ("copy", [], "copies no topic"),
        ("copy", "timed out", "cannot read the offsets: timed out"),
        ("groups", [commit(has_members=True)], "billing has active members"),
        (
            "groups",
            [commit(), commit(partition=1, translated=None)],
            "billing --to-earliest --topic users:1'",
        ),
    ],
)
def test_wait_fails_with_what_blocks_the_move(worker, name, positions, reason):
    worker.positions = [positions]

    with pytest.raises(CommandError, match=reason):
        seconds_waited(worker, name)


@pytest.mark.parametrize(
    ("name", "positions", "quiet_s"), [("copy", [partition()], 1), ("groups", [commit()], 10)]
)
def test_wait_outlasts_an_election_and_then_looks_anew(worker, name, positions, quiet_s):
    worker.positions = [positions, TimeoutError("no leader"), positions]

    assert seconds_waited(worker, name) == 2 + quiet_s


@pytest.mark.parametrize("request_", ["GET config", "GET offsets", "PUT partitions"])
def test_wait_outlasts_an_election_in_the_cluster_of_the_worker(worker, request_):
    worker.positions, worker.late[request_] = [[partition()]], 3

    assert seconds_waited(worker, "copy") == 3 + 1


def test_cluster_that_never_responds_ends_the_wait_at_its_timeout(worker):
    worker.positions = [TimeoutError("no leader")]

    with pytest.raises(CommandError, match=r"not ready after 12 s: .* no leader"):
        seconds_waited(worker, "copy")


def test_lasting_error_ends_the_wait_at_once(worker):
    worker.positions = ["Authentication failed", [partition()]]

    with pytest.raises(CommandError, match="Authentication failed"):
        seconds_waited(worker, "copy")


def test_groups_are_not_ready_while_their_connector_is_paused(worker):
    worker.positions, worker.states["groups"] = [[commit()]], "PAUSED"

    with pytest.raises(CommandError, match="no running task"):
        seconds_waited(worker, "groups")


def test_only_the_named_topics_and_groups_are_awaited(worker):
    worker.positions = [[partition(), partition(topic="busy", next=0)]]
    assert seconds_waited(worker, "copy", topics=["users"]) < 12

    others = [commit(group="audit", has_members=True), commit(topic="old", translated=None)]
    worker.positions = [[commit(), *others]]
    assert seconds_waited(worker, "groups", topics=["users"], groups=["billing"]) < 12


@pytest.mark.parametrize(
    ("arguments", "positions", "reason"),
    [
        ("copy --topic user", [partition()], "no topic named user;"),
        ("groups --group biling", [commit()], "no group with offsets named biling;"),
        ("copy --group billing", [partition()], "does not copy the groups"),
    ],
)
def test_name_that_is_not_copied_is_rejected(worker, capsys, arguments, positions, reason):
    worker.positions = [positions]

    assert run(["connect", "wait", *arguments.split(), "--worker", worker.url]) == 1
    assert reason in capsys.readouterr().err


def test_list_names_only_the_group_without_a_translated_offset(worker, capsys):
    worker.positions = [[commit(translated=None), commit(group="current")]]

    run(["connect", "list", "--worker", worker.url])

    assert "has not translated all offsets of group billing, which" in capsys.readouterr().out
