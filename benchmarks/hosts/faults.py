"""The ways in which one machine is degraded, by the names that ``FAULTS=`` takes."""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from typing import Final

import msgspec

from benchmarks.hosts.network import Hosts

HEALTHY: Final = {"round_trip_ms": 1, "sync_ms": 1}
ON_CONTROLLER: Final = "@controller"


class Victim(msgspec.Struct, frozen=True, kw_only=True):
    """The broker that is degraded."""

    hosts: Hosts
    broker: int
    pid: int
    peer: int
    """Another broker, which is not the controller."""


Fault = Callable[[Victim], AbstractContextManager[None]]
"""A fault degrades its victim for as long as its context lasts."""


@contextmanager
def _then_healthy(hosts: Hosts) -> Iterator[None]:
    try:
        yield
    finally:
        hosts.set_all(**HEALTHY)


def _disk(victim: Victim, *, sync_ms: float) -> AbstractContextManager[None]:
    victim.hosts.set_disk(victim.broker, sync_ms=sync_ms)
    return _then_healthy(victim.hosts)


def _links(victim: Victim, *, to: str, **quality: int) -> AbstractContextManager[None]:
    hosts = victim.hosts
    others = {
        "all": [*hosts.brokers, hosts.clients],
        "peers": hosts.brokers,
        "one peer": [victim.peer],
        "clients": [hosts.clients],
    }
    hosts.set_links(
        victim.broker, others[to], **{"round_trip_ms": HEALTHY["round_trip_ms"]} | quality
    )
    return _then_healthy(hosts)


def _one_way(victim: Victim) -> AbstractContextManager[None]:
    victim.hosts.set_direction(victim.broker, victim.peer, loss_percent=100)
    return _then_healthy(victim.hosts)


def _pauses(victim: Victim, *, stopped_s: float, running_s: float) -> AbstractContextManager[None]:
    return _in_turns(
        (partial(os.kill, victim.pid, signal.SIGSTOP), stopped_s),
        (partial(os.kill, victim.pid, signal.SIGCONT), running_s),
    )


def _hiccups(victim: Victim) -> AbstractContextManager[None]:
    set_disk = partial(victim.hosts.set_disk, victim.broker)
    return _in_turns(
        (partial(set_disk, sync_ms=600), 0.7), (partial(set_disk, sync_ms=HEALTHY["sync_ms"]), 2.5)
    )


@contextmanager
def _in_turns(*steps: tuple[Callable[[], None], float]) -> Iterator[None]:
    """Repeat the steps, each followed by its seconds; the last one mends the machine."""
    ended = threading.Event()

    def repeat() -> None:
        while not ended.is_set():
            for step, duration_s in steps:
                step()
                ended.wait(duration_s)

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


FAULTS: Final[dict[str, Fault]] = {
    "none": lambda victim: _then_healthy(victim.hosts),
    "disk-100ms": partial(_disk, sync_ms=100),
    "disk-2s": partial(_disk, sync_ms=2_000),
    "hiccups": _hiccups,
    "link-200ms": partial(_links, to="all", round_trip_ms=200),
    "loss-15": partial(_links, to="all", loss_percent=15),
    "starved": partial(_pauses, stopped_s=0.4, running_s=0.1),
    "pauses": partial(_pauses, stopped_s=5, running_s=7),
    "one-link": partial(_links, to="one peer", loss_percent=100),
    "one-way": _one_way,
    "large-packets": partial(_links, to="peers", packet_bytes_max=1_400),
    "no-peers": partial(_links, to="peers", loss_percent=100),
    "no-clients": partial(_links, to="clients", loss_percent=100),
}
ROLES: Final = {
    "follower": list(FAULTS),
    "controller": [f"{name}{ON_CONTROLLER}" for name in FAULTS if name != "none"],
}
TRIALS: Final = [name for names in ROLES.values() for name in names]
