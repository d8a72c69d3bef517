"""A cluster of processes, joined by proxies, that can be hurt.

Each broker has another address for every voter: that of a proxy of its own. So the link from
one broker to another can be cut, in either direction, without touching clients.

A follower calls its leader's replication port at the host of that address. So each broker calls
the others at a loopback host of its own, where proxies have the numbers of the real ports.
Linux has those hosts; elsewhere, add 127.0.1.1 to 127.0.1.3 to the loopback device.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from itertools import permutations
from pathlib import Path
from typing import Final

from ottla.testing.broker_process import BrokerProcess, Launcher, free_port, spawn
from ottla.testing.link_proxy import LinkProxy
from tests.checks.chaos.cluster import HEALED_TIMEOUT_S, FaultyCluster, log_tail
from tests.checks.chaos.rounds import FAULTS, Fault

BROKERS: Final = 3


class ProcessCluster:
    """Three broker processes; see :class:`tests.checks.chaos.cluster.FaultyCluster`."""

    def __init__(
        self, brokers: Sequence[BrokerProcess], links: Sequence[tuple[int, int, LinkProxy]]
    ) -> None:
        """Hurt ``brokers``; each of ``links`` has a source, a target and the proxy of one port."""
        self.brokers = brokers
        self.links = links

    @property
    def bootstrap(self) -> str:
        """Where clients connect."""
        return ",".join(broker.grpc_address for broker in self.brokers)

    @property
    def kafka_bootstrap(self) -> str:
        """Where Kafka clients connect."""
        return ",".join(broker.kafka_address for broker in self.brokers)

    @property
    def broker_ids(self) -> Collection[int]:
        """All brokers."""
        return range(len(self.brokers))

    def logs(self, broker_id: int) -> str:
        """Return what a broker wrote last."""
        return log_tail(self.brokers[broker_id].stderr())

    async def kill(self, broker_id: int) -> None:
        """``kill -9``."""
        await asyncio.to_thread(self.brokers[broker_id].kill)

    async def stop(self, broker_id: int) -> None:
        """Stop in good order."""
        await asyncio.to_thread(self.brokers[broker_id].stop)

    async def start(self, broker_id: int) -> None:
        """Start again, and wait until it serves; several at once find each other."""
        await asyncio.to_thread(self.brokers[broker_id].start)

    async def pause(self, broker_id: int) -> None:
        """``SIGSTOP``."""
        self.brokers[broker_id].pause()

    async def resume(self, broker_id: int) -> None:
        """``SIGCONT``."""
        self.brokers[broker_id].resume()

    async def isolate(self, broker_id: int) -> None:
        """Cut every link from it, and to it."""
        for *ends, link in self.links:
            if broker_id in ends:
                link.cut()

    async def isolate_one_way(self, broker_id: int, *, deaf: bool) -> None:
        """Drop all messages to it (``deaf``), or all from it."""
        for source, target, link in self.links:
            if broker_id == source:
                link.cut(there=not deaf, back=deaf)
            elif broker_id == target:
                link.cut(there=deaf, back=not deaf)

    async def reconnect(self, broker_id: int) -> None:
        """Heal every link from it, and to it."""
        for *ends, link in self.links:
            if broker_id in ends:
                link.heal()


def _one_way(*, deaf: bool) -> Callable[[FaultyCluster, int], Awaitable[None]]:
    async def begin(cluster: FaultyCluster, broker_id: int) -> None:
        assert isinstance(cluster, ProcessCluster)
        await cluster.isolate_one_way(broker_id, deaf=deaf)

    return begin


PROCESS_FAULTS: Final = (
    *FAULTS,
    Fault("deaf", 1, _one_way(deaf=True), lambda c, b: c.reconnect(b), (1, 6)),
    Fault("mute", 1, _one_way(deaf=False), lambda c, b: c.reconnect(b), (1, 6)),
)
"""Proxies can do to a link what networks of containers cannot."""


def _host(source: int, target: int) -> str:
    """Return the host at which one broker calls another, or itself."""
    return "127.0.0.1" if source == target else f"127.0.1.{source + 1}"


@asynccontextmanager
async def process_cluster(
    directory: Path, *, settings: Sequence[str] = (), launcher: Launcher = spawn
) -> AsyncIterator[ProcessCluster]:
    """Run a cluster for the time of a ``with`` block; ``settings`` are KEY=VALUE."""
    ports = [free_port() for _ in range(BROKERS)]
    replication_ports = [free_port() for _ in range(BROKERS)]
    async with AsyncExitStack() as stack:
        links = [
            (source, target, LinkProxy(port, host=_host(source, target), port=port))
            for source, target in permutations(range(BROKERS), 2)
            for port in (ports[target], replication_ports[target])
        ]
        for *_, link in links:
            await stack.enter_async_context(link)
        brokers = []
        for broker_id, port in enumerate(ports):
            voters = ",".join(
                f"{other}@{_host(broker_id, other)}:{ports[other]}" for other in range(BROKERS)
            )
            given = [
                f"node.id={broker_id}",
                f"controller.quorum.voters={voters}",
                f"grpc.replication.listen=127.0.0.1:{replication_ports[broker_id]}",
                *settings,
            ]
            brokers.append(
                BrokerProcess(
                    data_directory=directory,
                    grpc_port=port,
                    subcommand=("broker",),
                    launcher=launcher,
                    start_timeout_s=HEALED_TIMEOUT_S,
                    arguments=[part for setting in given for part in ("--set", setting)],
                )
            )
        for broker in brokers:
            stack.callback(broker.__exit__, None, None, None)
        await asyncio.gather(*(asyncio.to_thread(broker.start) for broker in brokers))
        yield ProcessCluster(brokers, links)
