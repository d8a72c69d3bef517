"""The words for addresses mean the same on every port of a broker."""

import errno
import os
import socket
from collections.abc import Iterator

import pytest

from ottla.common.runtime.listening import Place, bind, listen_at, places_of


def has_ipv6() -> bool:
    try:
        with socket.socket(socket.AF_INET6) as probe:
            probe.bind(("::1", 0))
    except OSError:
        return False
    return True


needs_ipv6 = pytest.mark.skipif(not has_ipv6(), reason="this machine has no ::1")


@pytest.fixture
def opened() -> Iterator[list[socket.socket]]:
    opened: list[socket.socket] = []
    yield opened
    for one in opened:
        one.close()


def answers(host: str, port: int) -> bool:
    try:
        socket.create_connection((host, port), timeout=5).close()
    except OSError:
        return False
    return True


@needs_ipv6
@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "0.0.0.0", "::", "*"])
def test_localhost_is_reached_by_either_protocol(host: str, opened: list[socket.socket]) -> None:
    opened += bind(places_of(host), 0)
    for one in opened:
        one.listen()

    port = opened[0].getsockname()[1]
    assert [answers("127.0.0.1", port), answers("::1", port)] == [True, True]


def test_one_address_is_that_one() -> None:
    assert places_of("127.0.0.2") == [Place(socket.AF_INET, "127.0.0.2")]


def test_a_port_that_is_taken_at_the_second_address_of_localhost_is_done_without() -> None:
    def listen(place: Place, port: int) -> tuple[str, int]:
        if not place.needed:
            raise OSError(errno.EADDRINUSE, "taken")
        return place.host, port

    places = [Place(socket.AF_INET, "127.0.0.1"), Place(socket.AF_INET6, "::1", needed=False)]
    assert listen_at(places, 5, listen) == (["127.0.0.1"], 5)


def test_an_address_that_the_machine_does_not_have_is_an_error() -> None:
    with pytest.raises(OSError, match=os.strerror(errno.EADDRNOTAVAIL)):
        bind(places_of("192.0.2.1"), 0)
