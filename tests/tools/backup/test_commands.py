"""The commands back up real brokers with TLS and rules, and restore them on other servers."""

import json
import os
import shutil
import signal
import subprocess
import sys
import time

import pytest

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerDidNotStartError, BrokerProcess
from ottla.testing.cluster_processes import ClusterProcesses
from tests.integration.advice.conftest import user  # noqa: F401
from tests.support.commands import OTTLA
from tests.support.repository import ROOT
from tests.tools.backup.test_format import SAMPLE

SECURED = {"authorizer.enable": "true", "super.users": "User:CN=client"}
FEW_SHARDS = {"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"}


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("restore B", "exactly one of --data, --log-dir and --topic"),
        ("restore B --data D --log-dir L --node-id 0", "exactly one of"),
        ("restore B --topic web --node-id 0", "remove --node-id"),
        ("restore B --data D --as copy", "--as needs --topic"),
        ("restore B --log-dir L", "--log-dir needs --node-id"),
        ("restore B --data D --until noon", "not a valid time"),
        ("backup create B --keep-since 1d", "--keep-since needs --every"),
        ("backup create B --every 60", "not a valid duration"),
        ("backup create B --every 0", "at least 1s"),
        ("backup create B --every 1m --metrics-listen 8192", "not an address"),
        ("backup prune B", "specify --keep, --keep-since or both"),
        ("backup prune B --keep 0", "--keep"),
    ],
)
def test_invalid_options_are_explained(user, arguments, message):  # noqa: F811
    assert message in user.run(*arguments.split(), status=2)


@pytest.mark.parametrize("command", ["backup list", "backup verify", "backup prune --keep 1"])
def test_other_directory_is_rejected_and_left_alone(user, tmp_path, command):  # noqa: F811
    assert "is not a backup directory" in user.run(*command.split(), tmp_path, status=1)
    assert not list(tmp_path.iterdir())


def test_backups_are_listed_and_pruned(user, tmp_path):  # noqa: F811
    backups = shutil.copytree(SAMPLE.location, tmp_path / "backups")

    def numbers():
        return [
            each["backup"] for each in json.loads(user.run("backup", "list", backups, "--json"))
        ]

    assert "web\t2\t7\t" in user.run("backup", "list", backups, "--backup", "2")
    assert "Would remove backup 1." in user.run("backup", "prune", backups, "--keep=1", "--dry-run")
    assert "removes 1 of 2 backups" in user.run("backup", "prune", backups, "--keep=1", status=1)
    assert numbers() == [1, 2]
    assert "Removed backup 1." in user.run("backup", "prune", backups, "--keep=1", "--yes")
    assert numbers() == [2]
    assert user.run("backup", "verify", backups) == "Backup 2 is intact.\n"


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--backup 9", "has no backup 9; it has 2, 1"),
        ("--node-id 4", "--node-id is 4, but the cluster has broker 0 alone"),
        ("--broker-ids=-1", "specify ids from 0"),
        ("--broker-ids 0,1 --voter-ids 0,1", "specify one, three or five of brokers 0 and 1"),
        ("--config retention.msec=1", "did you mean retention.ms?"),
    ],
)
def test_impossible_restore_writes_nothing(user, tmp_path, options, message):  # noqa: F811
    arguments = ("restore", SAMPLE.location, "--data", tmp_path / "new", *options.split())

    assert message in user.run(*arguments, status=1)
    assert not (tmp_path / "new").exists()


@pytest.mark.slow
def test_restore_from_a_damaged_backup_names_the_option_that_completes_it(user, tmp_path):  # noqa: F811
    backups = shutil.copytree(SAMPLE.location, tmp_path / "backups")
    (backups / "data" / next(SAMPLE.manifest(2).topic("table").chunks()).file.name).unlink()
    arguments = ("restore", backups, "--data", tmp_path / "new")

    assert "of table-0); choose another backup" in user.run(*arguments, "--yes", status=1)
    assert "of table-0 are not restored" in user.run(*arguments, "--skip-damaged", "--yes")


@pytest.mark.integration
@pytest.mark.slow
def test_benchmark_prints_a_row_for_every_step(tmp_path):
    command = [sys.executable, "-m", "benchmarks.backup", "--gb=0.01", f"--data={tmp_path}"]

    printed = subprocess.check_output(command, text=True, cwd=ROOT)

    assert printed.count(" MiB |") == 6


def records(user, topic):  # noqa: F811
    printed = user.run("consume", topic, "--from-beginning", "--json")
    return sorted(line for line in printed.splitlines() if line.startswith("{"))


@pytest.mark.integration
@pytest.mark.slow
@pytest.mark.timeout(240)
def test_secured_cluster_is_restored_server_by_server(user, tmp_path):  # noqa: F811
    backups, certs, new = tmp_path / "backups", tmp_path / "certs", tmp_path / "new"
    user.run("certs", "create", "--out", certs)
    user.set_variable("OTTLA_CERTS", str(certs))
    (tmp_path / "lines").write_text("".join(f"{number}\n" for number in range(3_000)))
    secured = {"certificates": certs, "settings": SECURED | FEW_SHARDS, "start_timeout_s": 90}
    with ClusterProcesses(**secured) as source:
        user.connect_to(source.bootstrap)
        user.run("topic", "create", "web", "--partitions", "3")
        user.run("produce", "web", tmp_path / "lines")
        user.run("group", "reset-offsets", "billing", "--topic", "web", "--to-latest", "--yes")
        expected = records(user, "web")
        source.brokers[1].kill()
        created = json.loads(user.run("backup", "create", backups, "--json"))
    assert created["records"] == len(expected) == 3_000

    for node in (0, 1):
        user.run("restore", backups, "--node-id", node, "--log-dir", new / f"broker-{node}")
    assert not any(each.stat().st_mode & 0o077 for d in (backups, new) for each in d.rglob("*"))

    # Broker 2 was forgotten: it starts empty, and must not take records from the others.
    with ClusterProcesses(data_directory=new, **secured) as restored:
        user.connect_to(restored.bootstrap)
        assert records(user, "web") == expected
        assert "billing" in user.run("group", "list")
        user.run("restore", backups, "--topic", "web", "--as", "copy")
        assert len(records(user, "copy")) == 3_000
        assert "use another directory" in user.run("backup", "create", backups, status=1)

    user.run("restore", backups, "--data", tmp_path / "single", "--broker-ids", "0")
    with ClusterProcesses(size=1, data_directory=tmp_path / "single", **secured) as single:
        user.connect_to(single.bootstrap)
        assert records(user, "web") == expected


def interrupt(arguments, when, how):
    """Run a command, and send it a signal as soon as ``when`` holds; return its exit status."""
    with subprocess.Popen([*OTTLA, *map(str, arguments)], stderr=subprocess.PIPE) as process:
        while not when():
            assert process.poll() is None, process.stderr.read()
            time.sleep(0.002)
        process.send_signal(how)
        assert process.stderr.read().strip() == b""
        return process.wait()


@pytest.mark.integration
@pytest.mark.slow
@pytest.mark.timeout(240)
@pytest.mark.parametrize(("how", "status"), [(signal.SIGINT, 130), (signal.SIGKILL, -9)])
def test_interrupted_commands_can_be_repeated(user, tmp_path, how, status):  # noqa: F811
    backups, data = tmp_path / "backups", tmp_path / "restored"
    with BrokerProcess() as source:
        user.connect_to(source.grpc_address)
        with Admin(source.grpc_address) as admin, Producer(source.grpc_address) as producer:
            admin.create_topics([NewTopic("web", 60)])
            user.run("backup", "create", backups)
            for partition in range(60):
                producer.send("web", os.urandom(900_000), partition=partition)

        create = ("backup", "create", backups)
        assert interrupt(create, (backups / "data/000002/000000.log").exists, how) == status
        assert user.run("backup", "verify", backups) == "Backup 1 is intact.\n"
        assert "Created backup 2" in user.run(*create)

    restore = ("restore", backups, "--data", data)
    assert interrupt(restore, (data / "broker-0/web-0").exists, how) == status
    with pytest.raises(BrokerDidNotStartError, match="is incomplete"):
        BrokerProcess(data_directory=data).start()
    assert "60 records" in user.run(*restore)
