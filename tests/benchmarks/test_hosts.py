"""Links and disks of the benchmarks' hosts do what is set, and nothing stays behind."""

import os
import socket
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from benchmarks.hosts.network import connected
from compat.verdict import NotAvailableError

pytestmark = [pytest.mark.integration, pytest.mark.faults]

SEND = """
import socket, sys
with socket.socket(type=socket.SOCK_DGRAM) as sender:
    for size in sys.argv[3:]:
        sender.sendto(bytes(int(size)), (sys.argv[1], int(sys.argv[2])))
"""
SYNC = """
import ctypes, os, sys, time
RWF_DSYNC = 2
file, began_s = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY), time.monotonic()
os.fsync(file), os.fdatasync(file)
assert ctypes.CDLL(None).pwritev64v2(file, None, 0, ctypes.c_int64(0), RWF_DSYNC) == 0
print(time.monotonic() - began_s)
"""
"""It makes the call of ``os.pwritev`` itself, because conda-forge's Python has no flags for it."""


@pytest.fixture
def undo():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def hosts(tmp_path, undo):
    try:
        return undo.enter_context(connected(tmp_path, 1))
    except NotAvailableError as error:
        pytest.skip(str(error))


def run_on(hosts, program, *arguments):
    command = [*hosts.launcher(0), sys.executable, "-Sc", program, *map(str, arguments)]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def first_received(hosts, *sizes):
    with socket.socket(type=socket.SOCK_DGRAM) as receiver:
        receiver.bind((hosts.address(hosts.clients), 0))
        receiver.settimeout(10)
        run_on(hosts, SEND, *receiver.getsockname(), *sizes)
        return len(receiver.recv(2_000))


def test_link_drops_large_packets_and_delays_the_others(hosts):
    hosts.set_direction(0, hosts.clients, delay_ms=700, packet_bytes_max=500)
    began_s = time.monotonic()

    assert first_received(hosts, 1_000, 10) == 10
    assert time.monotonic() - began_s >= 0.7


def test_loss_in_one_direction_leaves_the_other(hosts):
    hosts.set_direction(hosts.clients, 0, loss_percent=100)

    assert first_received(hosts, 10) == 10
    with pytest.raises(TimeoutError):  # otherwise the host would refuse it
        socket.create_connection((hosts.address(0), 9092), timeout=0.3)


@pytest.mark.parametrize("disk", [{"sync_ms": 200}, {"syncs_per_s": 3}])
def test_every_kind_of_sync_waits_for_the_disk(hosts, tmp_path, disk):
    hosts.set_disk(0, **disk)

    assert float(run_on(hosts, SYNC, tmp_path / "file")) >= 0.6


def test_caller_stays_in_its_namespace_and_keeps_no_device(hosts, undo):
    address = hosts.address(hosts.clients)
    own, parents = (
        Path(f"/proc/{each}/ns/net").readlink() for each in ("thread-self", os.getppid())
    )
    assert own == parents

    undo.close()

    assert f"{address}/" not in subprocess.check_output(["ip", "address"], text=True)
