"""A release's journal, scheduled records, queues and backups serve this version."""

from uuid import uuid4

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer, Worker
from ottla.model.metadata_levels import JOURNAL
from tests.commands import run_ottla
from tests.upgrade.test_data import differences, read, write
from tests.upgrade.versions import NEW, Version, cluster_of

pytestmark = [
    pytest.mark.integration,
    pytest.mark.upgrade,
    pytest.mark.from_level(JOURNAL),
    pytest.mark.timeout(900),
]

KILLS_MAX = 20
"""Segments are written four times per second, so nearly every kill comes before that."""


def ottla(version, *arguments):
    run_ottla(*arguments, timeout_s=300, python=version.python, cwd=version.root)


def restart_with(version, cluster):
    for broker in cluster.brokers:
        broker.launcher = version.launch
    cluster.start()


def first_values(cluster, topic, count):
    options = {"bootstrap_servers": cluster.bootstrap, "auto_offset_reset": "earliest"}
    with Consumer(topic, **options) as consumer:
        return [consumer.getone().value for _ in range(count)]


@pytest.mark.parametrize("is_step_back", [False, True], ids=["upgrade", "step back"])
def test_records_that_are_only_in_the_journal_survive(release, tmp_path, is_step_back):
    old, sent = Version.of(release), []
    writer, reader = (NEW, old) if is_step_back else (old, NEW)
    with cluster_of(old, release, 1, tmp_path) as cluster:
        with Admin(cluster.bootstrap) as admin:
            admin.create_topics([NewTopic("web", 1)])
        cluster.stop()
        for _ in range(KILLS_MAX):
            restart_with(writer, cluster)
            with Producer(cluster.bootstrap) as producer:
                for _ in range(20):  # the first of a segment is synced there
                    sent.append(uuid4().bytes)
                    producer.send_and_wait("web", sent[-1])
                cluster.kill()
            if not any(sent[-1] in file.read_bytes() for file in tmp_path.rglob("web-0/*.log")):
                break
        else:
            pytest.fail("every record had reached its segment before the kill")

        restart_with(reader, cluster)

        with Producer(cluster.bootstrap) as producer:
            assert producer.send_and_wait("web", b"next").offset == len(sent)
        assert first_values(cluster, "web", len(sent)) == sent


def test_scheduled_record_is_delivered_and_the_waiting_job_runs(release, tmp_path):
    run = []

    def work(text: str):
        run.append(text)
        if {"new", "scheduled"} <= set(run):
            worker.request_stop()

    with cluster_of(Version.of(release), release, 1, tmp_path) as cluster:
        write(release, cluster)
        with Producer(cluster.bootstrap) as producer:
            producer.send_and_wait("jobs-0", "scheduled", delay=2)
            cluster.kill()
        restart_with(NEW, cluster)

        worker = Worker("jobs-0", work, bootstrap_servers=cluster.bootstrap)
        worker.run(handle_signals=False)

    assert {"done", "bad"}.isdisjoint(run)


def backed_up(state):
    """Leave out the cluster's id and servers, internal topics, and open transactions."""
    of_the_source = {"cluster", "removed servers", "transactions"}
    return {
        **{part: state[part] for part in state.keys() - of_the_source},
        "settings": {name: each for name, each in state["settings"].items() if "__" not in name},
        "topics": {name: each for name, each in state["topics"].items() if name[:2] != "__"},
        "groups": {
            name: each["offsets"] for name, each in state["groups"].items() if each["offsets"]
        },
        # Of these topics, the part "committed" has what counts.
        "records": {name: each for name, each in state["records"].items() if "ledger" not in name},
    }


@pytest.fixture(scope="module")
def backups(release, tmp_path_factory):
    """The state at each backup: a full one and an increment by the release, one by this version."""
    old, folder, states = Version.of(release), tmp_path_factory.mktemp("backups"), []
    with cluster_of(old, release, 1, folder / "data") as cluster:
        after = []
        for version in (old, old, NEW):
            if version is NEW:
                cluster.stop()
                restart_with(NEW, cluster)
            state, noted = write(release, cluster, *after)
            after = [noted["next"]]
            ottla(version, "backup", "create", folder / "backup", "--bootstrap", cluster.bootstrap)
            states.append(state)
    return folder / "backup", states


def test_backups_of_a_release_pass_verification(release, backups):
    ottla(NEW, "backup", "verify", backups[0])


@pytest.mark.parametrize("number", [1, 2, 3], ids=["full", "increment", "continued"])
def test_backup_of_a_release_is_restored(release, backups, number, tmp_path):
    directory, states = backups
    ottla(NEW, "restore", directory, "--backup", number, "--data", tmp_path, "--yes")

    with cluster_of(NEW, release, 1, tmp_path) as cluster:
        restored = read(NEW, release, cluster)

    assert differences(backed_up(states[number - 1]), backed_up(restored)) == {}
