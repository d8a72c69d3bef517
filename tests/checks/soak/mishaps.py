"""What goes wrong with one machine at a time: restarts, a starved processor and a wrong clock.

A mishap counts only if the cluster reacts as documented, and the applications continue meanwhile.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak.deployment import ATTEMPT_TIMEOUT_S, Site
from tests.checks.soak.ledger import SoakError
from tests.support.polling import until
from tests.support.wall_clocks import DAY_S, MINUTE_S, WallClocks

RESTARTS: Final = "restarts"
WHILE_DEGRADED: Final = "records beside a degraded machine"
WHILE_CLOCK_WRONG: Final = "records beside a wrong clock"

RECORDS_MIN: Final = 1_000
"""Are read and checked while a broker is demoted."""

PAUSED_S: Final = 0.4
RUNNING_S: Final = 0.1
AHEAD_S: Final = 30 * DAY_S
"""Beyond every retention time and expiry, but within the validity of the certificates."""

PROBATION_AWAITED_MAX_MS: Final = 20_000
"""A probation doubles with each relapse. An operator ends the longer ones."""

_until: Final = partial(until, timeout_s=2 * ATTEMPT_TIMEOUT_S, interval_s=1)


class Mishaps:
    """Broker 0 is starved like the others, but it never restarts, and its clock is right."""

    def __init__(
        self, cluster: ClusterProcesses, clocks: WallClocks, site: Site, received: Callable[[], int]
    ) -> None:
        """``received`` counts the records that applications have read and checked."""
        self._cluster = cluster
        self._clocks = clocks
        self._site = site
        self._received = received
        self.pids = {broker_id: broker.pid for broker_id, broker in enumerate(cluster.brokers)}
        """Of the brokers that should be running."""

    async def run(self, turn: int) -> None:
        """Cause one mishap, and wait until all replicas are in sync again."""
        self.require_running()
        cycle, step = divmod(turn, 4)
        if step == 0:
            await self._starve(cycle % 3)
        elif step == 2:
            await self._set_clock(1 + cycle % 2)
        else:
            await self._restart(1 + step // 2, is_killed=cycle % 2 == 0)
        await self._site.retry(self._wait_in_sync)

    def require_running(self) -> None:
        for broker_id in self.pids:
            if self._cluster.brokers[broker_id].has_ended:
                raise SoakError(f"broker {broker_id} has exited")

    async def _restart(self, broker_id: int, *, is_killed: bool) -> None:
        broker = self._cluster.brokers[broker_id]
        del self.pids[broker_id]
        if is_killed:
            await asyncio.to_thread(broker.kill)
        elif status := await asyncio.to_thread(broker.stop, timeout_s=ATTEMPT_TIMEOUT_S):
            raise SoakError(f"broker {broker_id} stopped with status {status}")
        await asyncio.sleep(5)
        await asyncio.to_thread(broker.start)
        self.pids[broker_id] = broker.pid
        self._site.work[RESTARTS] += 1

    async def _starve(self, broker_id: int) -> None:
        broker = self._cluster.brokers[broker_id]

        async def stutter() -> None:
            while True:
                broker.pause()
                try:
                    await asyncio.sleep(PAUSED_S)
                finally:
                    broker.resume()
                await asyncio.sleep(RUNNING_S)

        async with asyncio.TaskGroup() as tasks:
            stuttering = tasks.create_task(stutter())
            await self._work_beside(WHILE_DEGRADED, self._is_set_aside, broker_id)
            stuttering.cancel()
        await self._site.retry(self._wait_reinstated, broker_id)

    async def _set_clock(self, broker_id: int) -> None:
        self._clocks.set(broker_id, ahead_s=AHEAD_S)
        await self._work_beside(WHILE_CLOCK_WRONG, self._has_noticed_its_clock, broker_id)
        self._clocks.set(broker_id, ahead_s=0)
        is_corrected = partial(self._site.retry, self._has_the_true_time, broker_id)
        await _until(is_corrected, f"the clock of broker {broker_id} is still wrong")

    async def _work_beside(
        self, feature: str, has_reacted: Callable[[int], Awaitable[bool]], broker_id: int
    ) -> None:
        """Wait until the cluster has reacted, and then until the applications have progressed."""
        reaction = partial(self._site.retry, has_reacted, broker_id)
        await _until(reaction, f"no {feature}: the cluster has not reacted to broker {broker_id}")
        before = self._received()
        await _until(lambda: self._received() >= before + RECORDS_MIN, f"too few {feature}")
        self._site.work[feature] += self._received() - before

    async def _is_set_aside(self, broker_id: int) -> bool:
        """On a busy machine, a starved broker can lose its session before it is demoted."""
        broker = await self._describe(broker_id)
        return broker.is_fenced or broker.demotion is not None

    async def _has_noticed_its_clock(self, broker_id: int) -> bool:
        confirmation = (await self._site.admin.describe_broker(broker_id)).confirmation
        return confirmation.clock_ahead_ms > MINUTE_S * 1000

    async def _has_the_true_time(self, broker_id: int) -> bool:
        shown_ms = (await self._site.admin.describe_broker(broker_id)).machine.now_ms
        return abs(shown_ms / 1000 - time.time()) < MINUTE_S

    async def _wait_reinstated(self, broker_id: int) -> None:
        while (demotion := (await self._describe(broker_id)).demotion) is not None:
            if demotion.probation_ms > PROBATION_AWAITED_MAX_MS:
                await self._site.admin.set_demoted(broker_id, demoted=False)
            await asyncio.sleep(1)

    async def _describe(self, broker_id: int):
        brokers = (await self._site.admin.describe_cluster()).brokers
        return next(each for each in brokers if each.broker_id == broker_id)

    async def _wait_in_sync(self) -> None:
        while True:
            topics = await self._site.admin.describe_topics(include_internal=True)
            partitions = [partition for topic in topics for partition in topic.partitions]
            if all(len(each.in_sync_replicas) == len(each.replicas) for each in partitions):
                return
            for broker_id in self.pids:  # On a busy machine, others are demoted by chance.
                await self._wait_reinstated(broker_id)
            await asyncio.sleep(1)
