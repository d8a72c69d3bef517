"""``ottla up --brokers auto`` uses the cores of a machine, and leaves no broker with data out."""

import socket

import pytest

from ottla.cli.main import run
from ottla.cli.server.broker_count import brokers_for, usable_cores


@pytest.mark.parametrize(("cores", "brokers"), [(1, 3), (7, 3), (8, 4), (32, 16), (512, 64)])
def test_there_is_one_broker_for_two_cores_within_bounds(tmp_path, cores, brokers):
    assert brokers_for(cores, data=tmp_path / "new") == brokers


def test_smaller_machine_starts_all_brokers_that_have_data(tmp_path):
    (tmp_path / "broker-5").mkdir()

    assert brokers_for(2, data=tmp_path) == 6


def test_up_reports_the_number_that_it_chose(tmp_path, capsys):
    count = brokers_for(usable_cores(), data=tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as taken:  # so that no broker starts
        ports = [
            "--grpc-port",
            str(taken.getsockname()[1]),
            "--kafka-port",
            "0",
            "--http-port",
            "0",
        ]
        assert run(["up", "--brokers", "auto", "--data", str(tmp_path), *ports]) != 0

    assert capsys.readouterr().err.startswith(
        f"{count} brokers for {usable_cores()} cores; a topic needs {count} partitions"
    )
