"""The simulated clients of a topic with a key index: the production ``Keys``, and producers."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from copy import deepcopy
from functools import partial
from typing import Final

from ottla.client import Keys
from ottla.client.addresses import Address
from ottla.client.keys.session import KeysSession, Request
from ottla.client.keys.settings import KeysSettings
from ottla.common.record.builder import BatchBuilder
from ottla.model.errors import OttlaError, OutcomeUnknownError, RequestTimedOutError, RetriableError
from ottla.model.ids import TopicPartition
from ottla.replication.leader import ACKS_ALL
from simulation.checks.history import History
from simulation.checks.key_history import Change, Outcome, Write
from simulation.checks.transactions import Fate, Transaction
from simulation.machines.network import Network
from simulation.machines.node import BrokerMachine
from simulation.machines.process import Process
from simulation.machines.rpc import address_of
from simulation.workloads.clients.admin_client import SimulatedConnections
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.conversation import Produce
from simulation.workloads.clients.key_users import KeyUser, Recorder, record_of
from simulation.workloads.clients.producers_consumers import APPEND_TIMEOUT_MS
from simulation.workloads.clients.transactional_producer import (
    FencedError,
    TransactionalProducer,
)
from simulation.workloads.clients.values import Updates
from simulation.workloads.workload import Site

TOPIC: Final = "keyed"

PATIENT_MS: Final = 15_000
"""For a request that must succeed. An abandoned transaction may have to time out first."""
IMPATIENT_MS: Final = (300, 1_000, 4_000)
LOST_RESPONSES: Final = 1 / 15
LATE_REQUESTS: Final = 1 / 25
ABORTS: Final = 1 / 3
BEAT_MS: Final = 125


class _ErraticSession(KeysSession):
    """Often calls a broker that is not the leader, loses responses, and delays requests."""

    def __init__(
        self,
        topic: str,
        settings: KeysSettings,
        connections: SimulatedConnections,
        client: CoroutineClient,
    ) -> None:
        super().__init__(topic, settings, connections, f"writer{client.world.take_number()}")
        self._client = client
        self.pinned: int | None = None
        """The broker that gets all calls, if any."""

    def _broker(self, key: bytes, turn: int) -> Address:
        if self.pinned is None and self._client.world.chance(1 / 2):
            return super()._broker(key, turn)
        address = address_of(self._client.any_broker() if self.pinned is None else self.pinned)
        return Address(address.host, address.port)

    async def _attempt(self, address: Address, request: Request, timeout_ms: float) -> object:
        client = self._client
        attempt = partial(super()._attempt, address, deepcopy(request), timeout_ms)

        async def unanswered(delay_max_ms: int) -> None:
            await client.wait(0, delay_max_ms)
            with suppress(OttlaError):
                await attempt()

        if not client.ending and client.world.chance(LOST_RESPONSES):
            await unanswered(0)
        elif not client.ending and client.world.chance(LATE_REQUESTS):
            self._tasks.spawn(unanswered(client.world.random.choice((100, 1_000))))
        else:
            return await attempt()
        raise RequestTimedOutError("the connection broke")


class SimulatedKeys(Keys):
    """Runs in ``client``. Its calls are disturbed until that is ``ending``."""

    def __init__(
        self, topic: str, client: CoroutineClient, network: Network, timeout_ms: int = PATIENT_MS
    ) -> None:
        super().__init__(
            topic,
            str(address_of(client.any_broker())),
            request_timeout_ms=timeout_ms,
            connect_timeout_ms=timeout_ms,
            retry_backoff_ms=20,
            retry_backoff_max_ms=300,
        )
        connections = SimulatedConnections(self._settings, network, client)
        self.session = self._session = _ErraticSession(topic, self._settings, connections, client)


class RecordedClient(CoroutineClient):
    """A client of :data:`TOPIC`."""

    def __init__(self, site: Site, recorder: Recorder) -> None:
        super().__init__(site.world, site.network, next(site.numbers), site.brokers)
        self._recorder = recorder

    def _begin_write(self, partition: int) -> Write:
        keys = [self._recorder.draw_key(partition) for _ in range(self.world.between(1, 4))]
        return self._recorder.begin(list(map(self._recorder.draw_change, keys)), {})


class KeysClient(RecordedClient):
    """Two tasks that share one ``Keys``."""

    def __init__(self, site: Site, recorder: Recorder, *, has_history: bool) -> None:
        super().__init__(site, recorder)
        self._has_history = has_history

    async def live(self) -> None:
        keys = SimulatedKeys(TOPIC, self, self._network, self.world.random.choice(IMPATIENT_MS))
        await asyncio.gather(self._use(keys), self._use(keys))
        await keys.stop()

    async def _use(self, keys: Keys) -> None:
        user = KeyUser(
            self._recorder, keys, has_history=self._has_history, follows_deletions=self._has_history
        )
        while not self.ending:
            await user.step()
            # All tasks start together, so that few requests make many races.
            until_ms = BEAT_MS - self.world.now_ms % BEAT_MS
            await self.wait(until_ms, until_ms + 10)


class Lister(RecordedClient):
    """Lists all keys, again and again."""

    async def live(self) -> None:
        keys = SimulatedKeys(TOPIC, self, self._network, max(IMPATIENT_MS))
        user = KeyUser(self._recorder, keys, has_history=False)
        while not self.ending:
            with suppress(RetriableError):
                await user.list_keys()
            await self.wait(1, 4 * BEAT_MS)
        await keys.stop()


class StaleReader(RecordedClient):
    """While two brokers act as leader, it writes a key at the new one and reads it at the old."""

    def __init__(self, site: Site, recorder: Recorder, machines: Sequence[BrokerMachine]) -> None:
        super().__init__(site, recorder)
        self._machines = machines

    async def live(self) -> None:
        keys, recorder = SimulatedKeys(TOPIC, self, self._network, BEAT_MS), self._recorder
        user = KeyUser(recorder, keys, has_history=False)
        while not self.ending:
            key = self.world.random.choice(list(recorder.partition_of))
            leaders = self._leaders(TopicPartition(TOPIC, recorder.partition_of[key]))
            with suppress(RetriableError, OutcomeUnknownError):
                await keys.start()
                if len(leaders) > 1:
                    keys.session.pinned = leaders[max(leaders)]
                    await user.append([recorder.draw_change(key)], [])
                    keys.session.pinned = leaders[min(leaders)]
                    recorder.counts["reads at deposed leaders"] += 1
                    await user.get([key])
            await self.wait(1, BEAT_MS)
        await keys.stop()

    def _leaders(self, partition: TopicPartition) -> dict[int, int]:
        """Return the brokers that act as the leader, by their epochs."""
        return {
            replica.leader.leader_epoch: machine.id
            for machine in self._machines
            if machine.process is not None and machine.process.started
            if (replica := machine.process.partition(partition)) and replica.is_leader
        }


class PlainWriter(RecordedClient):
    """A producer without idempotence, which never retries. Some batches have ``acks=1``."""

    async def live(self) -> None:
        while not self.ending:
            self.ask_metadata()
            await self.wait(10, 500)
            number = self.world.random.randrange(len(self._recorder.histories))
            if (leader := self.leader_of(partition := TopicPartition(TOPIC, number))) is None:
                continue
            write, builder = self._begin_write(number), BatchBuilder()
            for change in write.changes:
                _append(builder, change, self)
            acks = self.world.random.choice((ACKS_ALL, ACKS_ALL, 1))
            request = Produce(partition, builder.build(), acks, APPEND_TIMEOUT_MS)
            if isinstance(offset := await self.ask(leader, request), int) and acks == ACKS_ALL:
                self._recorder.acknowledge(write, offset)
                self._recorder.counts["plain writes"] += 1


class _RecordedUpdates(Updates):
    changes: Mapping[bytes, Change]

    def append(self, builder: BatchBuilder, value: bytes, producer: Process) -> None:
        _append(builder, self.changes[value], producer)


class TransactionalWriter(RecordedClient):
    """Commits or aborts one batch for each partition, until it is fenced."""

    def __init__(self, site: Site, recorder: Recorder, history: History, name: str) -> None:
        super().__init__(site, recorder)
        # A replica that starts after all of a producer's batches have expired does not know it.
        self._updates = _RecordedUpdates(tombstones=0, producers_expire=True)
        self._producer = TransactionalProducer(
            self,
            name,
            history,
            second=self.world.seed % 2 == 0,
            updates=self._updates,
            open_max_ms=self.world.random.choice((0, 50, 200)),
        )

    async def live(self) -> None:
        with suppress(FencedError):
            await self._producer.begin()
            while not self.ending:
                await self._write(
                    list(map(self._begin_write, range(len(self._recorder.histories))))
                )
                await self.wait(1, 1_000)

    async def _write(self, writes: Sequence[Write]) -> None:
        self._updates.changes = {c.name.encode(): c for each in writes for c in each.changes}
        transaction = Transaction(
            {
                TopicPartition(TOPIC, number): [each.name.encode() for each in write.changes]
                for number, write in enumerate(writes)
            }
        )
        await self._producer.write(transaction, commit=not self.world.chance(ABORTS))
        self._recorder.counts[f"{transaction.fate.value} transactions"] += 1
        for write in writes:
            if transaction.fate is Fate.COMMITTED:
                first = write.changes[0].name.encode()
                self._recorder.acknowledge(write, transaction.offsets[first])
            else:
                write.outcome = Outcome.REJECTED


def _append(builder: BatchBuilder, change: Change, producer: Process) -> None:
    key, value, headers = record_of(change)
    builder.append(key=key, value=value, headers=headers, timestamp_ms=producer.clock.wall_ms())
