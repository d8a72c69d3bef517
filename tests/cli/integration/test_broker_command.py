"""``ottla broker`` runs a broker as settings say, and stops with its supervisor."""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import pytest

import ottla
from ottla.cli.server.console_process import MEMORY_BYTES_MIN
from ottla.common.runtime.posix import PosixFileSystem
from ottla.model.ids import BrokerId
from ottla.model.limits import MIB
from ottla.storage.directory.quorum_voters import remember_voters
from ottla.testing.broker_process import BrokerDidNotStartError, BrokerProcess, free_port, spawn
from ottla.testing.forked_brokers import launch
from tests.integration.access.limited_broker import spawn_limited

pytestmark = [pytest.mark.integration, pytest.mark.timeout(60)]

OTTLA_BROKER = (sys.executable, "-m", "ottla", "broker", "--json")


@pytest.mark.slow
def test_environment_makes_a_broker(tmp_path: Path) -> None:
    with BrokerProcess(
        data_directory=tmp_path, subcommand=("broker",), environment={"OTTLA_NODE_ID": "7"}
    ) as broker:
        assert broker.ready_line["node_id"] == 7
        assert broker.ready_line["data"] == str(tmp_path / "broker-7")
        assert broker.ready_line["bootstrap"] == broker.ready_line["grpc"]
        assert "broker.open_to_all" not in broker.stderr()
        assert broker.stop() == 0


def test_broker_that_is_open_to_other_machines_says_so_and_what_to_do(tmp_path: Path) -> None:
    with BrokerProcess(
        data_directory=tmp_path,
        subcommand=("broker",),
        arguments=["--set", "grpc.listen=0.0.0.0:0"],
        launcher=launch,
    ) as broker:
        (warning,) = re.findall(r"WARNING broker\.open_to_all .*", broker.stderr())
        assert "ssl.ca.location ('ottla certs create' creates the files)" in warning


@pytest.mark.extended
def test_broker_that_may_not_be_open_refuses_to_start_and_names_both_remedies(tmp_path):
    settings = ["grpc.listen=0.0.0.0:0", "http.listen=127.0.0.1:0", "listeners="]
    done = subprocess.run(
        [sys.executable, "-m", "ottla", "broker", "--data", tmp_path]
        + [f"--set={each}" for each in (*settings, "allow.open.listeners=false")],
        capture_output=True,
        text=True,
        timeout=50,
        check=False,
    )

    assert done.returncode == 1
    assert re.search("ottla certs create.*OTTLA_ALLOW_OPEN_LISTENERS=true", done.stderr)


@pytest.mark.slow
def test_diagnostics_have_the_form_and_the_level_that_are_set(tmp_path: Path) -> None:
    with BrokerProcess(
        data_directory=tmp_path,
        subcommand=("broker",),
        arguments=[
            "--set", "grpc.listen=0.0.0.0:0",
            "--set", "diagnostics.format=json", "--set", "diagnostics.level=warning",
        ],
    ) as broker:  # fmt: skip
        assert broker.stop() == 0
        said = [json.loads(line) for line in broker.stderr().splitlines()]

    assert {each["event"] for each in said} == {"broker.open_to_all"}


@pytest.mark.slow
def test_end_of_its_input_stops_a_supervised_broker(tmp_path: Path) -> None:
    process = subprocess.Popen(
        [
            *OTTLA_BROKER, "--supervised", "--data", tmp_path,
            "--set", "grpc.listen=127.0.0.1:0", "--set", "http.listen=127.0.0.1:0",
        ],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )  # fmt: skip
    assert process.stdout is not None
    assert json.loads(process.stdout.readline())["status"] == "ready"

    _, said = process.communicate(timeout=20)  # closes the input

    assert process.returncode == 0
    assert b"broker.stopped node_id=0 clean=true" in said


@pytest.mark.slow
def test_taken_port_is_refused_with_the_setting_for_another(tmp_path: Path) -> None:
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.listen()
        broker = BrokerProcess(
            data_directory=tmp_path, subcommand=("broker",), grpc_port=holder.getsockname()[1]
        )

        with pytest.raises(BrokerDidNotStartError, match=r"--set grpc\.listen=\S+ is free"):
            broker.start()


@pytest.mark.slow
def test_data_of_three_voters_is_refused_to_one_alone(tmp_path: Path) -> None:
    directory = tmp_path / "broker-0"
    directory.mkdir()
    voters = frozenset(map(BrokerId, range(3)))
    remember_voters(directory, voters, file_system=PosixFileSystem(sync=False))

    with pytest.raises(BrokerDidNotStartError, match="is kept by brokers 0, 1 and 2, but this"):
        BrokerProcess(data_directory=tmp_path).start()


@pytest.mark.slow
@pytest.mark.parametrize("limit_bytes", [None, MEMORY_BYTES_MIN - MIB], ids=["child", "in broker"])
def test_console_that_was_uninstalled_asks_for_a_restart(
    tmp_path: Path, limit_bytes: int | None
) -> None:
    installed = tmp_path / "packages" / "ottla"
    shutil.copytree(Path(ottla.__file__).parent, installed, copy_function=os.symlink)
    environment = {"PYTHONPATH": str(installed.parent), "PYTHONSAFEPATH": "1"}
    launcher = partial(spawn_limited, limit_bytes=limit_bytes) if limit_bytes else spawn
    with BrokerProcess(environment=environment, launcher=launcher) as broker:
        shutil.rmtree(installed / "tools/console")

        with closing(HTTPConnection("127.0.0.1", broker.http_port)) as connection:
            connection.request("GET", "/")
            response = connection.getresponse()

            assert response.status == 503
            assert b"restart the broker" in response.read().lower()


@pytest.mark.slow
def test_listeners_whose_addresses_overlap_are_reported(tmp_path: Path) -> None:
    port = free_port()  # free when checked, and then taken by the listener that starts first
    ended = subprocess.run(
        [
            *OTTLA_BROKER, "--data", tmp_path,
            "--set", "listeners=PLAINTEXT://127.0.0.1:0",
            "--set", f"grpc.listen=127.0.0.1:{port}", "--set", f"http.listen=0.0.0.0:{port}",
        ],
        capture_output=True,
        text=True,
        check=False,
    )  # fmt: skip

    assert ended.returncode == 1
    assert re.search("cannot listen on .*: another listener of this broker has", ended.stderr)
