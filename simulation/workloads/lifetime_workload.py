"""Topics, offsets and transactions with long and short lifetimes, beside wrong clocks and settings.

=========================  =======================================================================
``NothingGoesEarly``       see :mod:`.lifetimes`
``DueThingsGo``            after the faults, records, tombstones and offsets expire and abandoned
                           transactions are aborted; records also expire while peers are down
``CorrectTimeIsAccepted``  no broker rejects a record that has the true time
``TimestampsAreNotOld``    no broker stamps a record with a time before its request
=========================  =======================================================================
"""

from collections.abc import Mapping, Sequence
from typing import Final

from ottla.controller.requests import CreateTopics, NewTopic, Request
from ottla.model.ids import Offset, TopicPartition
from ottla.model.replacing import replace
from simulation.checks.checker import read_whole_log
from simulation.checks.invariants import CLEANUP_POLICY_KEY
from simulation.checks.lifetimes import DAY_MS
from simulation.checks.recovery import logs_of
from simulation.checks.table import Table
from simulation.checks.true_time import may_have_stamped_ahead
from simulation.machines.node import BrokerProcess
from simulation.workloads.clients.applications import CoroutineClient
from simulation.workloads.clients.lifetime_clients import (
    HISTORY,
    POSTPONED_LOCK_MS,
    AbandonedTransactions,
    DormantGroups,
    PatientTransactions,
    PostponedJobs,
    Postponer,
    Writer,
)
from simulation.workloads.clients.share_workers import worker_group
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site

MINUTE_MS: Final = 60_000
DUE_MAX_MS: Final = 20_000
"""The longest wait for the expiry of something that lives for a second or two."""
OFFSETS_DUE_MAX_MS: Final = 90_000
"""The longest wait for offsets to expire: a minute, their shortest retention, on a slow clock that
may be seconds ahead.
"""
LEAP_MS: Final = (2 * DAY_MS, 1_000 * DAY_MS)
LEAP_LASTS_MS: Final = (1_500, 4_000)
BEFORE_LEAP_MS: Final = 2_000

FLEETING: Final = TopicPartition("fleeting", 0)
SCRATCH: Final = TopicPartition("scratch", 0)
UNHURRIED: Final = TopicPartition("unhurried", 0)
POSTPONERS: Final = "postponers"

_COMPACTED: Final = {CLEANUP_POLICY_KEY: "compact", "max.compaction.lag.ms": "1500"}
_SHORT_LIVED: Final[Mapping[str, Mapping[str, str]]] = {
    FLEETING.topic: {
        CLEANUP_POLICY_KEY: "delete",  # or a broker with another default would keep the records
        "retention.ms": "2000",
        "message.timestamp.before.max.ms": "120000",
    },
    SCRATCH.topic: {**_COMPACTED, "delete.retention.ms": "300"},
}
_LONG_LIVED: Final[Mapping[str, Mapping[str, str]]] = {
    "weekly": {},
    HISTORY: {},
    "stamped": {"retention.ms": "600000", "message.timestamp.type": "LogAppendTime"},
    "events": {"key.index": "true"},
    "results": {"key.index": "true", "retention.ms": "600000"},
    "table": _COMPACTED,
    "versions": {CLEANUP_POLICY_KEY: "compact", "min.compaction.lag.ms": "600000"},
}
_ARCHIVE_KEYS: Final = ("remote.", "local.")


class LifetimeWorkload:
    """Implements :class:`.ServiceWorkload`; list it last."""

    topics: Sequence[NewTopic] = ()
    """The workload's topics are not listed, because compacted replicas differ."""

    def __init__(self, plan: Plan, *, leaps: float = 1 / 6, lingers: float = 1 / 5) -> None:
        """Let all clocks leap, and wait until offsets may expire, with these probabilities."""
        self._plan = plan
        self._world = world = plan.world
        self._leaps, self._lingers = world.chance(leaps), world.chance(lingers)
        self._offsets_expire = self._lingers and world.chance(1 / 2)
        for machine in plan.machines:
            machine.static_settings["offsets.retention.check.interval.ms"] = "1000"
            if self._offsets_expire:
                machine.static_settings["offsets.retention.minutes"] = "1"
        chosen = {name: _LONG_LIVED[name] for name in world.random.sample(list(_LONG_LIVED), 3)}
        self._written = [self._topic(*each) for each in {**_SHORT_LIVED, **chosen}.items()]
        topics = (*self._written, self._topic(UNHURRIED.topic, {}))
        self.requests: Sequence[Request] = [
            CreateTopics(topics=topics),
            worker_group(POSTPONERS, {"share.record.lock.duration.ms": POSTPONED_LOCK_MS}),
        ]
        self._clients: list[CoroutineClient] = []
        self._groups: DormantGroups | None = None

    def _topic(self, name: str, configs: Mapping[str, str]) -> NewTopic:
        topic = replace(self._plan.new_topic(name, configs), partitions=1)
        if name in _LONG_LIVED and "key.index" not in configs and self._world.chance(1 / 2):
            return topic
        local = {k: value for k, value in topic.configs.items() if not k.startswith(_ARCHIVE_KEYS)}
        return replace(topic, configs=local)

    def start(self, site: Site) -> None:
        self._site = site
        retention_ms = MINUTE_MS if self._offsets_expire else 7 * DAY_MS
        self._groups = DormantGroups(site, FLEETING, retention_ms)
        self._clients = [
            Writer(site, partitions_of(self._written)),
            PatientTransactions(site, UNHURRIED),
            AbandonedTransactions(site, UNHURRIED),
        ]
        if self._world.chance(1 / 2):
            where = (site.world, site.network, next(site.numbers), site.brokers)
            machines, jobs = self._plan.machines, PostponedJobs(self._world)
            topics = [UNHURRIED.topic]
            self._clients.append(
                Postponer(*where, machines=machines, topics=topics, jobs=jobs, group=POSTPONERS)
            )
        for client in (*self._clients, self._groups):
            client.start()
        if self._leaps:
            self._leap()

    def _leap(self) -> None:
        """Set all clocks ahead and back again, while no broker restarts."""
        world, leap_ms = self._world, self._world.between(*LEAP_MS)
        world.run_until(world.now_ms + BEFORE_LEAP_MS)
        world.counts.update(("clock jumps", "clock leaps"))
        for step_ms in (leap_ms, -leap_ms):
            world.note("drill", f"sets all clocks by {step_ms} ms")
            for machine in self._plan.machines:
                machine.set_clock(machine.wall_offset_ms + step_ms)
            world.run_until(world.now_ms + world.between(*LEAP_LASTS_MS))

    def end(self) -> None:
        assert self._groups is not None
        self._groups.is_committing = False
        for client in self._clients:
            client.ending = True

    def missing(self) -> str | None:
        return next((f"{it.name} waits" for it in self._clients if not it.has_ended), None)

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        """Wait for what is due. Time passes, so checks of values come first."""
        del values
        world, groups, ended_ms = self._world, self._groups, self._world.now_ms
        assert groups is not None
        world.run_until_nothing(self._what_is_left, DUE_MAX_MS, "DueThingsGo")
        self._expire_without_peers()
        if self._offsets_expire and not self._leaps:
            world.run_until_nothing(
                lambda: next((f"{name} has its offset" for name in groups.sent_ms), None),
                OFFSETS_DUE_MAX_MS,
                "DueThingsGo",
            )
        elif self._lingers:
            ended_ms += MINUTE_MS
        world.run_until_nothing(
            lambda: "offsets cannot be read" if groups.looked_ms < ended_ms else None,
            OFFSETS_DUE_MAX_MS,
            "Recovers",
        )

    def _what_is_left(self) -> str | None:
        machines = self._plan.machines
        for broker, log in logs_of(machines, FLEETING).items():
            if log.log_start_offset < log.log_end_offset:
                return f"broker {broker} keeps the expired records of {log}"
        # After a doubt, the delete horizons of a quiet log are late, or wait for its next records.
        scratch = {} if may_have_stamped_ahead(self._world) else logs_of(machines, SCRATCH)
        for broker, log in scratch.items():
            for tombstone in Table(read_whole_log(log)).tombstones:
                if tombstone.offset < log.log_end_offset - 3:  # The last batch always stays.
                    return f"broker {broker} keeps {tombstone} in {log}"
        for broker, log in logs_of(machines, UNHURRIED).items():
            if Table(read_whole_log(log)).has_open_transactions:
                return f"broker {broker} has an open transaction in {log}"
        return None

    def _expire_without_peers(self) -> None:
        """Write, and pause one or all other brokers before the records are due."""
        world, ledger = self._world, self._plan.invariants.ledger(FLEETING)
        writer, before = Writer(self._site, [FLEETING]), ledger.committed_end
        self._clients.append(writer)
        writer.start()
        world.run_until_nothing(
            lambda: f"{FLEETING} takes no records" if ledger.committed_end == before else None,
            DUE_MAX_MS,
            "Recovers",
        )
        writer.die()

        def uncommitted() -> str | None:  # Such a record would keep its whole segment.
            logs = logs_of(self._plan.machines, FLEETING).values()
            is_left = max(log.log_end_offset for log in logs) > ledger.committed_end
            return f"{FLEETING} has uncommitted records" if is_left else None

        world.run_until_nothing(uncommitted, DUE_MAX_MS, "Recovers")
        assert ledger.image is not None
        leader, end_offset = ledger.image.leader, ledger.committed_end
        peers: list[BrokerProcess] = [
            each.process for each in self._plan.machines if each.process and each.id != leader
        ]
        paused = world.random.choice((peers, [world.random.choice(peers)]))
        for process in paused:
            world.note("drill", f"pauses {process.name}")
            self._plan.invariants.demotions.allow([process.number])
            process.pause()

        def kept() -> str | None:
            logs = logs_of(self._plan.machines, FLEETING).values()
            if max(log.log_start_offset for log in logs) < end_offset:
                return f"{FLEETING} keeps its records while {len(paused)} brokers are down"
            return None

        world.run_until_nothing(kept, DUE_MAX_MS, "DueThingsGo")
        for process in paused:
            process.resume()

    def close(self) -> None:
        for client in (*self._clients, self._groups):
            if client is not None:
                client.die()
