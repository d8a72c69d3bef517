"""Records the history of a topic with a key index while its leaders are killed, paused and cut off.

``ottla.client`` follows the leaders, whereas each HTTP client stays with one broker, even a deposed
one. The topic keeps all records, so a consumer can finally tell which unknown outcomes were writes.
"""

import asyncio
import time
from contextlib import suppress
from random import Random

from ottla.client import Admin, Consumer, Keys, NewTopic, Producer, TopicPartition
from ottla.model.errors import OttlaError
from ottla.testing.broker_process import spawn
from simulation.checks.key_history import Change, Outcome
from simulation.workloads.clients.key_users import (
    EVIDENCE,
    KeyUser,
    Recorder,
    entry_of,
    record_of,
)
from tests.checks.chaos.cluster import HEALED_TIMEOUT_S, leader_of, wait_healed
from tests.checks.chaos.keys.broker import launcher
from tests.checks.chaos.keys.over_http import HttpKeys
from tests.checks.chaos.processes import PROCESS_FAULTS, process_cluster

TOPIC = "keyed"
PARTITIONS = 2
"""Faults hit the leader of the first. Transactions, which can block reads, write to the second."""

SETTINGS = ("broker.session.timeout.ms=2000", "transaction.state.log.num.partitions=1")
ALWAYS = ("kill", "pause", "isolate")
SOMETIMES = ("deaf", "mute", "restart", "kill two", "kill all")
IMPATIENT_MS = 1_000
APPENDS_PER_PHASE = 12
"""Conditional appends to the first partition before, during and after each fault."""
EVIDENCE_MIN = 5


async def record(directory, seed, fault=""):
    """Return the recorder and the faults' names. Every third seed runs the unmodified command."""
    launch = launcher(seed, fault) if fault or seed % 3 else spawn
    random, faults = Random(seed), {each.name: each for each in PROCESS_FAULTS}
    names = random.sample([*ALWAYS, random.choice(SOMETIMES)], len(ALWAYS) + 1)
    async with process_cluster(directory, settings=SETTINGS, launcher=launch) as cluster:
        run = _Run(cluster, random)
        try:
            await run.record([faults[name] for name in names])
        finally:
            for number, broker in enumerate(cluster.brokers):
                if broker.is_running:
                    (directory / f"broker-{number}.log").write_text(broker.stderr())
    return run.recorder, names


def lacking(recorder):
    """Return the kinds of operations of which a history has too few to prove anything."""
    kinds = (*EVIDENCE, "pages of history", "plain writes", "committed transactions")
    return [kind for kind in kinds if recorder.counts[kind] < EVIDENCE_MIN]


class _Run:
    def __init__(self, cluster, random):
        self.recorder = Recorder(PARTITIONS, random, lambda: time.monotonic_ns() // 1000)
        self._cluster = cluster
        self._random = random
        self._is_ending = False

    async def record(self, faults):
        bootstrap, recorder = self._cluster.bootstrap, self.recorder
        async with Admin(bootstrap) as admin:
            configs = {"key.index": "true", "min.insync.replicas": "2"}
            await admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3, configs=configs)])
        async with (
            Keys(TOPIC, bootstrap) as patient,
            Keys(TOPIC, bootstrap, request_timeout_ms=IMPATIENT_MS) as impatient,
        ):
            first = recorder.begin([Change("key0", "first")], {})
            appended = await patient.append_many(map(record_of, first.changes))
            recorder.acknowledge(first, appended.offset)
            users = [KeyUser(recorder, keys, has_history=True) for keys in (patient, impatient) * 2]
            users += self._http_users(appended.incarnation, IMPATIENT_MS)
            readers = self._http_users(appended.incarnation, IMPATIENT_MS // 4)
            async with asyncio.TaskGroup() as tasks:
                for user in (*users, *readers):
                    tasks.create_task(self._use(user, only_reads=user in readers))
                tasks.create_task(self._produce())
                tasks.create_task(self._transact())
                await self._inject(faults)
                self._is_ending = True
            # Now no request may fail, at any broker.
            for user in (users[0], *self._http_users(appended.incarnation, 10_000)):
                await user.get(list(recorder.partition_of))
        await self._read_logs()

    def _http_users(self, incarnation, timeout_ms):
        ports = (broker.http_port for broker in self._cluster.brokers)
        clients = (HttpKeys(port, TOPIC, incarnation, self._random, timeout_ms) for port in ports)
        return [KeyUser(self.recorder, keys, has_history=True, keys_max=1) for keys in clients]

    async def _inject(self, faults):
        cluster = self._cluster
        await self._wait_for_appends()
        for fault in faults:
            leader = await leader_of(cluster.bootstrap, TOPIC)
            victims = sorted(cluster.broker_ids, key=lambda each: each != leader)[: fault.victims]
            await asyncio.gather(*(fault.begin(cluster, each) for each in victims))
            if fault.writes_go_on:
                await self._wait_for_appends()
            await asyncio.gather(*(fault.end(cluster, each) for each in victims))
            await self._wait_for_appends()
            await wait_healed(cluster.bootstrap, TOPIC)

    async def _wait_for_appends(self):
        operations = self.recorder.histories[0].operations
        before = len(operations)

        def has_enough():
            conditional = (each for each in operations[before:] if getattr(each, "conditions", ()))
            return sum(each.outcome is Outcome.WRITTEN for each in conditional) >= APPENDS_PER_PHASE

        async with asyncio.timeout(HEALED_TIMEOUT_S):
            while not has_enough():  # noqa: ASYNC110 -- polls
                await asyncio.sleep(0.1)

    async def _use(self, user, *, only_reads):
        while not self._is_ending:
            await user.step(only_reads=only_reads)
            await asyncio.sleep(-time.monotonic() % 0.07)  # All start together, and race.

    async def _produce(self):
        async with Producer(self._cluster.bootstrap) as producer:
            while not self._is_ending:
                self.recorder.acknowledge(*await self._send(producer, self.recorder.draw_key()))
                self.recorder.counts["plain writes"] += 1
                await asyncio.sleep(0.2)

    async def _transact(self):
        while not self._is_ending:
            with suppress(OttlaError):  # The next producer ends the transaction.
                async with Producer(self._cluster.bootstrap, transactional_id=TOPIC) as producer:
                    while not self._is_ending:
                        await self._commit_or_abort(producer)
                        await asyncio.sleep(0.2)

    async def _commit_or_abort(self, producer):
        await producer.begin_transaction()
        write, offset = await self._send(producer, self.recorder.draw_key(partition=1))
        if self._random.random() < 1 / 3:
            write.outcome = Outcome.REJECTED
            await producer.abort_transaction()
        else:
            await producer.commit_transaction()
            self.recorder.acknowledge(write, offset)
            self.recorder.counts["committed transactions"] += 1

    async def _send(self, producer, key):
        write = self.recorder.begin([self.recorder.draw_change(key)], {})
        key, value, headers = record_of(*write.changes)
        return write, (await producer.send_and_wait(TOPIC, value, key=key, headers=headers)).offset

    async def _read_logs(self):
        options = {"isolation_level": "read_committed", "auto_offset_reset": "earliest"}
        async with (
            Consumer(bootstrap_servers=self._cluster.bootstrap, **options) as consumer,
            asyncio.timeout(HEALED_TIMEOUT_S),
        ):
            for number in range(PARTITIONS):
                partition, log = TopicPartition(TOPIC, number), []
                consumer.assign([partition])
                end_offset = (await consumer.end_offsets([partition]))[partition]
                while await consumer.position(partition) < end_offset:
                    log += map(
                        entry_of, (await consumer.getmany(timeout_ms=200)).get(partition, ())
                    )
                self.recorder.finish(number, log)
