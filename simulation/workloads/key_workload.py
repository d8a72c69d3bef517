"""One topic with a key index, compacted or not, beside transactions, moves and backups.

After the faults, the clients continue until the history has every kind of operation
(``ProvesEnough``). Then a last client makes each kind of request, and none may fail
(``KeysAreServed``). :mod:`simulation.checks.linearizability` judges the history.
"""

import asyncio
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Final

from ottla.controller.requests import CreateTopics, NewTopic, Request
from ottla.model.errors import OttlaError
from ottla.model.ids import Offset, TopicPartition
from simulation.checks.checker import committed_values
from simulation.checks.invariants import CLEANUP_POLICY_KEY
from simulation.checks.key_expiry import check_expired_on_time
from simulation.checks.key_history import Change, Outcome, Write
from simulation.checks.linearizability import check_linearizable
from simulation.checks.restored import Source
from simulation.checks.true_time import may_have_stamped_ahead
from simulation.workloads.changers import Changes
from simulation.workloads.clients.applications import Application, CoroutineClient
from simulation.workloads.clients.key_clients import (
    PATIENT_MS,
    TOPIC,
    KeysClient,
    Lister,
    PlainWriter,
    SimulatedKeys,
    StaleReader,
    TransactionalWriter,
)
from simulation.workloads.clients.key_users import EVIDENCE, KeyUser, Recorder
from simulation.workloads.key_backups import (
    KeyBackupOperator,
    RestoredReader,
    committed_entries,
)
from simulation.workloads.moves import REPLICAS, MoveWorkload
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import Violation, World

CLIENTS: Final = 3
TTL_KEY: Final = "key.ttl.ms"
EVIDENCE_MIN: Final = 3
"""Operations of each kind."""
EVIDENCE_MAX_MS: Final = 30_000
"""How long the clients may continue after the faults."""


def _settings(world: World) -> dict[str, str]:
    compacted = {
        CLEANUP_POLICY_KEY: "compact",
        "delete.retention.ms": world.random.choice(("0", "0", "1000")),
        "min.cleanable.dirty.ratio": "0.01",
    }
    expiring = {"retention.ms": str(world.between(1_000, 4_000))}
    ttl = {TTL_KEY: str(world.between(300, 3_000))}
    kinds: list[dict[str, str]] = [compacted, compacted, expiring, {}, ttl, compacted | ttl]
    return {"key.index": "true", **world.random.choice(kinds)}


class _LastClient(KeysClient):
    async def live(self) -> None:
        self.ending = True
        try:
            async with SimulatedKeys(TOPIC, self, self._network) as keys:
                await self._ask_all(KeyUser(self._recorder, keys, has_history=self._has_history))
        except OttlaError as error:
            raise Violation("KeysAreServed", f"after the faults: {error!r}") from error

    async def _ask_all(self, user: KeyUser) -> None:
        await user.get(list(self._recorder.partition_of))
        await user.list_keys()
        for partition in range(len(self._recorder.histories)):
            key = self._recorder.draw_key(partition)
            waiting = asyncio.create_task(user.wait([key], PATIENT_MS / 1000))
            await self.wait(1, 50)
            await user.append([Change(key, f"last{partition}")], [key])
            if not await waiting:
                raise Violation("KeysAreServed", f"a wait has missed the last change of {key}")
            if self._has_history:
                await user.read_history(key)


class KeyWorkload:
    """Implements :class:`.ServiceWorkload`."""

    topics: Sequence[NewTopic] = ()
    """The workload's topic is not listed, because compacted replicas differ."""

    def __init__(self, plan: Plan) -> None:
        world = self._world = plan.world
        topic = plan.new_topic(TOPIC, _settings(world))
        self._plan = plan._replace(topics=[topic])
        self._partitions = partitions_of([topic])
        self._has_history = CLEANUP_POLICY_KEY not in topic.configs
        self._ttl_ms = int(topic.configs.get(TTL_KEY, 0))
        self._moves = MoveWorkload(self._plan) if len(plan.machines) > REPLICAS else None
        self.requests: Sequence[Request] = [
            CreateTopics(topics=(topic,)),
            *(self._moves.requests if self._moves else ()),
        ]
        self._recorder = Recorder(
            len(self._partitions), world.random, lambda: 1000 * world.now_ms, self._log_start
        )
        self._changes = Changes()
        self._clients: list[CoroutineClient] = []
        self._producers: list[Application] = []
        self._operator: KeyBackupOperator | None = None
        self._has_last_clients = False

    def _log_start(self, partition: int) -> tuple[int, int]:
        ledger = self._plan.invariants.ledger(self._partitions[partition])
        return ledger.low_watermark, ledger.deleted_to

    def start(self, site: Site) -> None:
        self._site, world, recorder = site, self._world, self._recorder
        self._clients = [
            *(KeysClient(site, recorder, has_history=self._has_history) for _ in range(CLIENTS)),
            PlainWriter(site, recorder),
            Lister(site, recorder),
            StaleReader(site, recorder, self._plan.machines),
        ]
        writer = partial(TransactionalWriter, site, recorder, self._changes.history)
        self._producers = [
            Application(world, partial(writer, f"writer{number}"), is_safe=world.chance(1 / 2))
            for number in range(world.random.choice((0, 0, 1, 2)))
        ]
        if world.chance(1 / 4):
            source = Source(self._plan, site.history, self._changes, None, None)
            self._operator = KeyBackupOperator(site, source)
            self._clients.append(self._operator)
        for client in self._clients:
            client.start()
        for producer in self._producers:
            producer.start()
        if self._moves:
            self._moves.start(site)

    def end(self) -> None:
        if self._moves:
            self._moves.end()
        for producer in self._producers:
            producer.heal()
        self._world.run_until_nothing(self._lacking, EVIDENCE_MAX_MS, "ProvesEnough")
        for producer in self._producers:
            producer.end()
        for client in self._clients:
            client.ending = True

    def _lacking(self) -> str | None:
        counts = self._recorder.counts + self._world.counts
        often = [*EVIDENCE, "index commits", "index queries"]
        once = ["plain writes", "pages of history" if self._has_history else "compaction.finished"]
        once += ["keys expired on demand"] if self._ttl_ms else ["listings of several pages"]
        once += ["committed transactions"] if self._producers else []
        few = [k for k in often if counts[k] < EVIDENCE_MIN] + [k for k in once if not counts[k]]
        return f"the run has too few {', '.join(few)}" if few else None

    def missing(self) -> str | None:
        if self._operator and not self._operator.has_ended:
            return f"no backup succeeds; the last error was: {self._operator.last_error}"
        if not all(each.has_ended for each in self._clients):
            return "a client of keys waits for a response"
        if not all(each.has_ended for each in self._producers):
            return "a transaction has not ended"
        if self._moves and (moving := self._moves.missing()):
            return moving
        if self._has_last_clients:
            return None
        self._check_histories()  # An earlier violation says more than their failure would.
        self._start_last_clients()
        return "the last clients have just started"

    def _start_last_clients(self) -> None:
        self._has_last_clients, site = True, self._site
        last: list[CoroutineClient] = [
            _LastClient(site, self._recorder, has_history=self._has_history)
        ]
        if self._operator and (topic := self._operator.restored_topic):
            logs = [
                (ledger.deleted_to, ledger.committed_batches)
                for partition, ledger in self._plan.invariants.ledgers.items()
                if partition.topic == topic
            ]
            last.append(RestoredReader(site.network, next(site.numbers), site.brokers, topic, logs))
        self._clients += last
        for client in last:
            client.start()

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        self._world.counts.update(self._recorder.counts)
        logs = {p: self._plan.invariants.ledger(p).committed_batches for p in self._partitions}
        self._check_histories()
        for partition, history in zip(self._partitions, self._recorder.histories, strict=True):
            for write in history.operations:
                if isinstance(write, Write) and write.outcome is Outcome.WRITTEN:
                    self._add_to_summary(partition, write)
        self._changes.history.transactions.check({p: committed_values(logs[p]) for p in logs})
        if self._moves:
            self._moves.check(values)

    def _check_histories(self) -> None:
        for partition in self._partitions:
            batches = self._plan.invariants.ledger(partition).committed_batches
            history = self._recorder.finish(partition.partition, committed_entries(batches))
            check_linearizable(history)
            if self._ttl_ms and not may_have_stamped_ahead(self._world):
                check_expired_on_time(history, batches, self._ttl_ms)

    def _add_to_summary(self, partition: TopicPartition, write: Write) -> None:
        for offset, change in enumerate(write.changes, write.offset):
            name = change.name.encode()
            self._site.history.acknowledge(partition, name, Offset(offset), by_all=True)

    def close(self) -> None:
        for producer in self._producers:
            producer.close()
        for client in self._clients:
            client.die()
