"""What does an idle cluster of many brokers cost its controller, and does it survive its loss?

    python -m benchmarks.run --only brokers --stand-ins 200

The three voters are the real brokers of ``ottla up``. The others are stand-ins in this process,
which do to the voters what an idle observer does: each has its own connections, registers, follows
the metadata log on a link to every voter, sends heartbeats with a view, and responds to probes.
Their heartbeats are spread over the interval, as those of separate machines are.
"""

import asyncio
import os
import random
import signal
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, closing, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from pathlib import Path
from typing import NamedTuple

import grpc
import uvloop

from benchmarks.load.tool import BenchmarkError
from benchmarks.processes import cpu_s
from benchmarks.report import Figure
from benchmarks.sizes import Sizes
from benchmarks.up import Up, up
from ottla.client import Admin
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.broker_sessions import Heartbeat
from ottla.cluster.quorum.controller.controller_messages import (
    decode_answer,
    decode_refusal,
    encode_request,
)
from ottla.cluster.quorum.raft.handshake import Hello
from ottla.cluster.quorum.raft.link import shake_hands
from ottla.cluster.rpc.channels import BrokerChannels
from ottla.cluster.rpc.controller import GrpcRemoteControllers
from ottla.cluster.rpc.probes import ProbesServicer
from ottla.cluster.rpc.quorum import dial_quorum
from ottla.common.config.addresses import Address
from ottla.common.runtime.intervals import beat_after_s
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.agreement import BrokerView
from ottla.controller.raft.messages import AppendRequest, AppendResponse
from ottla.controller.requests import RegisterBroker, Request, UnfenceBroker
from ottla.controller.state_machine import MetadataStateMachine
from ottla.model.delays import Delays
from ottla.model.errors import RetriableError
from ottla.model.ids import BrokerEpoch, BrokerId, MetadataOffset
from ottla.v1.controller_pb2 import ControllerResponse

HOST = "127.0.0.1"
HEARTBEAT_INTERVAL_S = 0.5
REQUEST_TIMEOUT_MS = 30_000
SESSION_TIMEOUT_S = 3
RETRY_S = 0.02
STEADY_SHARE = 0.97
ATTEMPTS_PER_ROUND = 4
SETTLE_S = 15
"""The voters probe new links for about this long."""

SETTINGS = {"log.retention.ms": "604800000", "delete.topic.enable": "true"}


@dataclass(kw_only=True)
class Quorum:
    """What the stand-ins share."""

    cluster_id: str
    voters: dict[int, Address]
    leader: int
    term: int = 0
    heartbeats: int = 0
    """Counts those that got a response which says that their broker is not fenced."""
    serving: dict[int, Address] = field(default_factory=dict)
    """The controller that last told each stand-in that it is not fenced."""
    fenced: set[int] = field(default_factory=set)


class StandIn:
    """An observer without partitions. It follows a change of the controller, as a broker does."""

    def __init__(self, broker_id: int, port: int, quorum: Quorum) -> None:
        self._broker_id = BrokerId(broker_id)
        self._quorum = quorum
        self._chance = random.Random(broker_id)
        self._registration = RegisterBroker(
            cluster_id=quorum.cluster_id,
            broker_id=self._broker_id,
            incarnation_id=self._chance.randbytes(16),
            directory_id=self._chance.randbytes(16),
            host=HOST,
            grpc_port=port,
        )
        self._channels, self._quorum_channels = BrokerChannels(), BrokerChannels()
        self._controllers = GrpcRemoteControllers(self._channels)
        self._committed = MetadataOffset(0)
        self._epoch: BrokerEpoch | None = None
        self.is_serving = asyncio.Event()

    async def run(self) -> None:
        """Join the cluster, and stay in it until cancelled."""
        try:
            async with asyncio.TaskGroup() as tasks:
                for voter in self._quorum.voters:
                    tasks.create_task(_repeat(partial(self._follow, voter)))
                tasks.create_task(_repeat(self._keep_session))
        finally:
            await self._channels.close()
            await self._quorum_channels.close()

    async def _follow(self, voter: int) -> None:
        quorum = self._quorum
        hello = Hello(
            node_id=self._broker_id,
            peer_id=BrokerId(voter),
            cluster_id=quorum.cluster_id,
            voters=frozenset(map(BrokerId, quorum.voters)),
            directory_id=self._registration.directory_id,
            incarnation_id=self._registration.incarnation_id,
        )
        with closing(await dial_quorum(self._quorum_channels, quorum.voters[voter])) as frames:
            await shake_hands(frames, hello, lambda _: None)
            while (frame := await frames.read()) is not None:
                if isinstance(frame, AppendRequest) and frame.term >= quorum.term:
                    quorum.term, quorum.leader = frame.term, voter
                    self._committed = MetadataOffset(frame.commit_index)
                    end = frame.previous_index + len(frame.entries) + 1
                    await frames.write(
                        AppendResponse(term=frame.term, accepted=True, next_index=end)
                    )

    async def _keep_session(self) -> None:
        controller = self._quorum.voters[self._quorum.leader]
        if self._epoch is None:
            response = await self._submit(controller, self._registration)
            self._epoch = decode_answer(self._registration, response)
        phase_s, error_ms = self._chance.random(), self._chance.randrange(-50, 50)
        clock_ms = None
        with closing(await self._controllers.open_session(controller)) as session:
            for number in count(1):
                delays = Delays(number=number, disk_ms=self._chance.randrange(1, 5), loop_ms=1)
                view = BrokerView(self._broker_id, clock_ms, clock_ms is not None, SETTINGS, delays)
                answer = await session.beat(
                    Heartbeat(self._broker_id, self._epoch, self._committed, view)
                )
                assert answer.monotonic_ms is not None
                clock_ms = round(time.time() * 1000) + error_ms - answer.monotonic_ms
                if number == 1:
                    continue  # The second heartbeat starts the session.
                if answer.fenced:
                    self._quorum.fenced.add(self._broker_id)
                    request = UnfenceBroker(broker_id=self._broker_id, broker_epoch=self._epoch)
                    await self._submit(controller, request)
                    self.is_serving.set()
                else:
                    self._quorum.heartbeats += 1
                    self._quorum.serving[self._broker_id] = controller
                await asyncio.sleep(beat_after_s(time.monotonic() + phase_s, HEARTBEAT_INTERVAL_S))

    async def _submit(self, controller: Address, request: Request) -> ControllerResponse:
        message = encode_request(request, sender=self._broker_id, timeout_ms=REQUEST_TIMEOUT_MS)
        response = await self._controllers.submit(
            controller, message, timeout_ms=REQUEST_TIMEOUT_MS
        )
        if refusal := decode_refusal(response):
            raise refusal[0]
        return response


class Round(NamedTuple):
    """Processor time in percent of a core, and the load that caused it."""

    controller: float
    other_voter: float
    heartbeats_per_second: float


class Failover(NamedTuple):
    """What the loss of the controller cost the stand-ins."""

    seconds: float
    fenced: int


def measure(directory: Path, sizes: Sizes) -> list[Figure]:
    """Processor time of the controller's process, and of another voter's."""
    with up(directory) as cluster:
        rounds, failover = uvloop.run(_observe(cluster, sizes))
    return [
        Figure(
            name=f"idle CPU of the controller, with {sizes.stand_ins} stand-ins",
            unit="% of a core",
            rounds=[each.controller for each in rounds],
            goal=25,
            lower_is_better=True,
        ),
        Figure(
            name="... of another voter",
            unit="% of a core",
            rounds=[each.other_voter for each in rounds],
        ),
        Figure(
            name="heartbeats of the stand-ins",
            unit="per second",
            rounds=[each.heartbeats_per_second for each in rounds],
        ),
        Figure(
            name="controller killed: until all have a new one", unit="s", rounds=[failover.seconds]
        ),
        Figure(
            name="... stand-ins that were fenced",
            unit="brokers",
            rounds=[failover.fenced],
            goal=0,
            lower_is_better=True,
        ),
    ]


async def _observe(cluster: Up, sizes: Sizes) -> tuple[list[Round], Failover]:
    async with Admin(bootstrap_servers=cluster.bootstrap) as admin:
        described = await admin.describe_cluster()
    quorum = Quorum(
        cluster_id=described.cluster_id,
        voters={each.broker_id: each.address for each in described.brokers},
        leader=described.controller_id,
    )
    tasks: list[asyncio.Task[None]] = []
    async with AsyncExitStack() as stack:
        ports = await _serve_probes(stack, sizes.stand_ins)
        stack.push_async_callback(_cancel, tasks)
        for broker_id, port in enumerate(ports, start=len(quorum.voters)):
            stand_in = StandIn(broker_id, port, quorum)
            tasks.append(asyncio.create_task(stand_in.run()))
            if not await wait_for_event(stand_in.is_serving, REQUEST_TIMEOUT_MS):
                raise BenchmarkError(f"stand-in {broker_id} could not join the cluster")
        await asyncio.sleep(SETTLE_S)
        return await _steady_rounds(cluster, quorum, sizes), await _failover(cluster, quorum)


async def _steady_rounds(cluster: Up, quorum: Quorum, sizes: Sizes) -> list[Round]:
    """Measure rounds without an election, in which nearly all heartbeats got a response."""
    expected = sizes.stand_ins / HEARTBEAT_INTERVAL_S
    rounds = []
    for _ in range(ATTEMPTS_PER_ROUND * sizes.rounds):
        term, quorum.heartbeats = quorum.term, 0
        shares = await _shares(cluster.pids, sizes.seconds)
        rate = quorum.heartbeats / sizes.seconds
        if quorum.term == term and rate >= STEADY_SHARE * expected:
            rounds.append(Round(shares.pop(quorum.leader), max(shares), rate))
        if len(rounds) == sizes.rounds:
            return rounds
    raise BenchmarkError(
        f"only {len(rounds)} rounds were steady, and the last had {rate:.0f} of {expected:.0f} "
        "heartbeats per second; the controller or this machine is overloaded"
    )


async def _failover(cluster: Up, quorum: Quorum) -> Failover:
    killed, began_s = quorum.voters[quorum.leader], time.monotonic()
    quorum.fenced.clear()
    os.kill(cluster.pids[quorum.leader], signal.SIGKILL)
    while killed in quorum.serving.values():
        if time.monotonic() - began_s > REQUEST_TIMEOUT_MS / 1000:
            raise BenchmarkError("some stand-ins found no new controller")
        await asyncio.sleep(RETRY_S)
    seconds = time.monotonic() - began_s
    await asyncio.sleep(SESSION_TIMEOUT_S)
    return Failover(seconds, len(quorum.fenced))


async def _repeat(attempt: Callable[[], Awaitable[None]]) -> None:
    while True:
        with suppress(RetriableError):
            await attempt()
        await asyncio.sleep(RETRY_S)


async def _serve_probes(stack: AsyncExitStack, ports: int) -> list[int]:
    server, servicer = (
        grpc.aio.server(),
        ProbesServicer(MetadataCache(MetadataStateMachine().image)),
    )
    servicer.add_to(server)
    opened = [server.add_insecure_port(f"{HOST}:0") for _ in range(ports)]
    await server.start()
    stack.push_async_callback(server.stop, None)
    stack.callback(servicer.close)
    return opened


async def _shares(pids: Sequence[int], seconds: float) -> list[float]:
    before, began_s = [cpu_s([pid]) for pid in pids], time.monotonic()
    await asyncio.sleep(seconds)
    elapsed_s = time.monotonic() - began_s
    return [100 * (cpu_s([pid]) - used) / elapsed_s for pid, used in zip(pids, before, strict=True)]


async def _cancel(tasks: Sequence[asyncio.Task[None]]) -> None:
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
