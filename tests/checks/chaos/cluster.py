"""What can be done to a cluster, whatever it consists of: processes, or containers."""

import asyncio
import os
import time
from collections.abc import Collection
from typing import Final, Protocol

from ottla.client import Admin
from ottla.model.errors import OttlaError

HEALED_TIMEOUT_S: Final = 60.0
ASK_AGAIN_S: Final = 0.1

LOG_LINES: Final = 40
"""Of each broker, where a run has failed."""


class FaultyCluster(Protocol):
    """Three or more brokers, and a way to hurt each. Every method may wait for its effect."""

    @property
    def bootstrap(self) -> str:
        """Where gRPC clients connect: an address per broker, in the order of their ids."""

    @property
    def kafka_bootstrap(self) -> str:
        """Where Kafka clients connect."""

    @property
    def broker_ids(self) -> Collection[int]:
        """All brokers, running or not."""

    def logs(self, broker_id: int) -> str:
        """Return what a broker wrote last."""

    async def kill(self, broker_id: int) -> None:
        """``kill -9``."""

    async def stop(self, broker_id: int) -> None:
        """Ask it to stop in good order, and wait until it has."""

    async def start(self, broker_id: int) -> None:
        """Start it again, on the data that it has, and wait until it serves."""

    async def pause(self, broker_id: int) -> None:
        """Freeze it: it keeps its connections and says nothing."""

    async def resume(self, broker_id: int) -> None:
        """Let it go on."""

    async def isolate(self, broker_id: int) -> None:
        """Let nothing pass between it and the other brokers."""

    async def reconnect(self, broker_id: int) -> None:
        """Undo that."""


def log_tail(log: str) -> str:
    """Return the end of a broker's log, without the compactions that would crowd out the rest."""
    lines = [line for line in log.splitlines() if "compaction.finished" not in line]
    return "\n".join(lines[-LOG_LINES:])


class NotHealedError(Exception):
    """Faults are over, and yet a partition is not led, or a replica is not in sync."""


async def wait_healed(bootstrap: str, topic: str, *, timeout_s: float = HEALED_TIMEOUT_S) -> float:
    """Wait until every partition is led and in sync everywhere; return how long that took.

    Raises :exc:`NotHealedError` if no further replica has joined for ``timeout_s``, plus the
    probation of a broker that repeated faults have demoted.
    """
    started_s = progressed_s = time.monotonic()
    most_in_sync, probation_s, what = 0, 0.0, "nobody answered"
    async with Admin(bootstrap_servers=bootstrap, request_timeout_ms=2_000) as admin:
        while time.monotonic() - progressed_s < timeout_s + probation_s:
            try:
                (description,) = await admin.describe_topics([topic])
                brokers = (await admin.describe_cluster()).brokers
            except OttlaError as error:
                what = str(error)
            else:
                wrong = [
                    partition
                    for partition in description.partitions
                    if partition.leader < 0
                    or set(partition.in_sync_replicas) != set(partition.replicas)
                ]
                if not wrong:
                    return time.monotonic() - started_s
                what = f"{wrong[:3]}; {[one for one in brokers if one.is_fenced or one.demotion]}"
                probations_s = (one.demotion.probation_ms / 1000 for one in brokers if one.demotion)
                probation_s = max((probation_s, *probations_s))
                in_sync = sum(len(each.in_sync_replicas) for each in description.partitions)
                if in_sync > most_in_sync:
                    most_in_sync, progressed_s = in_sync, time.monotonic()
            await asyncio.sleep(ASK_AGAIN_S)
    load, waited_s = os.getloadavg()[0], timeout_s + probation_s
    raise NotHealedError(f"no progress for {waited_s:.0f} s, at a load of {load:.0f}: {what}")


async def controller_of(bootstrap: str) -> int:
    """Return the broker that is the controller, once there is one."""
    async with Admin(bootstrap_servers=bootstrap) as admin, asyncio.timeout(HEALED_TIMEOUT_S):
        while True:
            if (broker_id := (await admin.describe_cluster()).controller_id) >= 0:
                return broker_id
            await asyncio.sleep(ASK_AGAIN_S)


async def leader_of(bootstrap: str, topic: str, partition: int = 0) -> int:
    """Return the broker that leads a partition, once there is one."""
    async with Admin(bootstrap_servers=bootstrap) as admin, asyncio.timeout(HEALED_TIMEOUT_S):
        while True:
            (description,) = await admin.describe_topics([topic])
            if (broker_id := description.partitions[partition].leader) >= 0:
                return broker_id
            await asyncio.sleep(ASK_AGAIN_S)
