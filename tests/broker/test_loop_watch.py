"""A broker drops its connections while its event loop is blocked, and only then."""

import select
import socket

import pytest

from ottla.broker.loop_watch import CHECKS_PER_TIMEOUT, TIMEOUTS_WITHOUT_DISK, LoopWatch
from ottla.common.runtime.disk_waits import DiskWait
from ottla.common.runtime.dropping import drop_connections

WRITE = DiskWait("a write", 0)


class Watched:
    def __init__(self):
        self.drops, self.waits = 0, []
        self.watch = LoopWatch(self.drop, lambda: self.waits, timeout_ms=3_000)

    def drop(self):
        self.drops += 1

    def check(self, *waits, times=1):
        self.waits = waits
        for _ in range(times):
            self.watch.check()


def test_loop_that_waits_for_the_disk_drops_connections_from_the_timeout_until_it_runs():
    loop = Watched()
    loop.check(WRITE, times=CHECKS_PER_TIMEOUT - 1)
    assert loop.drops == 0

    loop.check(WRITE, times=3)
    loop.watch.beat()
    loop.check(WRITE, times=CHECKS_PER_TIMEOUT)

    assert loop.drops == 3


def test_busy_loop_keeps_its_connections_longer():
    loop = Watched()
    for serial in range(CHECKS_PER_TIMEOUT * TIMEOUTS_WITHOUT_DISK - 1):
        loop.check(DiskWait("a sync", serial))
    assert loop.drops == 0

    loop.check()

    assert loop.drops == 1


def test_running_loop_keeps_its_connections_while_another_thread_waits_for_the_disk():
    loop = Watched()
    for _ in range(CHECKS_PER_TIMEOUT * TIMEOUTS_WITHOUT_DISK):
        loop.watch.beat()
        loop.check(WRITE, times=2)

    assert loop.drops == 0


@pytest.fixture
def server():
    with socket.create_server(("127.0.0.1", 0)) as listening:
        listening.settimeout(0)
        yield listening


def connect(server):
    return socket.create_connection(server.getsockname(), timeout=10)


def accept(server):
    select.select([server], [], [], 10)
    return server.accept()[0]


def test_accepted_and_waiting_connections_are_dropped_and_the_port_keeps_listening(server):
    with connect(server) as served, accept(server) as accepted, connect(server) as waiting:
        select.select([server], [], [], 10)

        drop_connections({server.getsockname()[1]})

        assert served.recv(1) == waiting.recv(1) == accepted.recv(1) == b""
    with connect(server) as later, accept(server) as accepted:
        accepted.send(b"x")
        assert later.recv(1) == b"x"


def test_connections_to_other_ports_are_kept(server):
    with (
        socket.create_server(("127.0.0.1", 0)) as other,
        connect(other) as client,
        accept(other) as accepted,
    ):
        drop_connections({server.getsockname()[1]})

        accepted.send(b"x")
        assert client.recv(1) == b"x"
