"""``ottla connect add --since-promotion`` never leaves a connector that would copy the history."""

import pytest

from ottla.cli.main import run
from tests.tools.connect.fake_worker import FakeWorker

BACK = "back --from kafka://127.0.0.1:1 --topic orders --since-promotion"


@pytest.fixture
def worker(monkeypatch, tmp_path):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))
    with FakeWorker() as running:
        ends = enumerate((0, 20))
        running.positions = [[{"topic": "orders", "partition": n, "end": end} for n, end in ends]]
        yield running


def add(worker, arguments):
    return run(["connect", "add", *arguments.split(), "--worker", worker.url])


def test_connector_starts_after_the_last_offset_of_each_partition_that_has_one(worker):
    assert add(worker, BACK) == 0

    partition = {"cluster": "127.0.0.1-1", "partition": 1, "topic": "orders"}
    assert worker.offsets == [{"partition": partition, "offset": {"offset": 19}}]
    assert worker.states == {"back": "RUNNING"}


def test_no_connector_is_added_if_the_clusters_differ(worker, capsys):
    worker.positions = ["orders-1 was written"]

    assert add(worker, BACK) == 1
    assert "back was not added: orders-1 was written" in capsys.readouterr().err
    assert worker.configs == {}


def test_connector_is_removed_if_its_offsets_cannot_be_stored(worker):
    worker.late["PATCH offsets"] = 1

    assert add(worker, BACK) == 1
    assert worker.configs == {}


@pytest.mark.parametrize("arguments", [f"{BACK} --replace", BACK.replace("--topic", "--group")])
def test_option_is_only_for_a_new_connector_of_topics(worker, arguments):
    assert add(worker, arguments) == 2


def test_login_comes_from_a_file_and_is_hidden_from_the_worker(worker, tmp_path):
    (file := tmp_path / "back.properties").write_text("target.cluster.sasl.jaas.config=hush-hush")

    assert add(worker, f"{BACK} --config {file}") == 0
    assert worker.configs["back"]["topics"] == "orders"
    assert worker.configs["back"]["target.cluster.sasl.jaas.config"].startswith("${directory:")
