"""Runs one seed, from the first broker's start to the last check.

1. The seed determines the setup: three voters, with or without two observers; one to three topics
   and their replicas; the producers and consumers; and the frequency of faults.
2. The cluster forms, topics are created, and clients start.
3. Some seeds run a drill: a single fault, with a deadline. Then the nemesis injects faults for
   about ten to twenty virtual seconds.
4. All faults heal. Within :data:`RECOVERY_MAX_MS`, every partition must have a leader and all its
   replicas in sync, every producer must have its response, and every consumer all records.
5. The logs are compared with each other, and with what clients had acknowledged and read.

=====================  ===========================================================================
``ClusterForms``       the cluster starts
``QuietIsCompacted``   a topic with ``max.compaction.lag.ms`` loses its old values without further
                       writes
``NothingUnexpected``  no assertion fails, and no unexpected error occurs
=====================  ===========================================================================
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import count
from typing import Any, Final

from ottla.controller.raft.fatal import NodeStoppedError
from ottla.controller.raft.settings import RaftSettings
from ottla.controller.requests import CreateTopics, NewTopic, Request
from ottla.model.errors import OttlaError, RetriableError, TopicAlreadyExistsError
from ottla.model.ids import BrokerId, Offset, TopicPartition
from ottla.model.limits import RESTART_POINT_BYTES
from ottla.replication.leader import ACKS_ALL
from ottla.storage.log_config import INT64_MAX
from simulation.checks.archives import Archives
from simulation.checks.checker import check_replicas, committed_values, read_whole_log
from simulation.checks.history import History
from simulation.checks.invariants import (
    CLEANUP_POLICY_KEY,
    MIN_INSYNC_KEY,
    WRITE_CACHING_KEY,
    Invariants,
)
from simulation.checks.lifetimes import Lifetimes
from simulation.checks.recovery import (
    Reader,
    check_everything,
    logs_of,
    what_is_missing,
    what_is_not_compacted,
    who_does_not_serve,
)
from simulation.events import logged_to
from simulation.faults.drills import Drills
from simulation.faults.nemesis import WEIGHTS, Nemesis
from simulation.faults.people import Operator
from simulation.machines.machine import ClusterSettings, Machinery
from simulation.machines.network import Network
from simulation.machines.node import BrokerMachine
from simulation.workloads.archive_workload import archive_settings
from simulation.workloads.clients.groups import SimulatedCommitter
from simulation.workloads.clients.producers_consumers import (
    Load,
    ProducerIds,
    SimulatedConsumer,
    SimulatedProducer,
)
from simulation.workloads.clients.values import Updates
from simulation.workloads.new_producers import NewProducersWorkload
from simulation.workloads.service_workload import Plan, ServiceWorkload, partitions_of
from simulation.workloads.workload import (
    ACCOUNTS,
    PROCESSED,
    TRANSFERS,
    GroupWorkload,
    Site,
    TransactionWorkload,
    committing_group,
)
from simulation.world import Noted, Violation, World

FORMING_MAX_MS: Final = 10_000
RECOVERY_MAX_MS: Final = 20_000
COMPACTED_MAX_MS: Final = 8_000
"""After recovery, for a topic with :data:`COMPACTION_LAG_MAX_MS`."""
COMPACTION_LAG_MAX_MS: Final = 1_500
JOURNALS: Final = ((1_024, 1_024), (2_048, 4_096, 4_096), (32_768, 32_768), (16_384,) * 4, ())
"""The files of the brokers' journals, by the seed."""

DISK_TIMEOUT_MS: Final = 2_000

PROBATION_MS: Final = 1_000
"""So that demoted brokers return, and relapse, while the faults last."""

FLUSH_MAX_MS: Final = 2_000
"""``flush.ms`` of topics with write caching."""

COMPACTION_LAG_KEY: Final = "max.compaction.lag.ms"

TIMESTAMP_AFTER_MAX_MS: Final = 1 << 40

PLAIN: Final = Machinery()


@dataclass(frozen=True, slots=True, kw_only=True)
class Profile:
    """How a scenario differs from the usual one."""

    machinery: Machinery = PLAIN
    nemesis: type[Nemesis] = Nemesis
    founders: Sequence[int] = (3,)
    """How many voters the cluster starts with; drawn for each seed."""
    weights: Mapping[str, int] = field(default_factory=lambda: WEIGHTS)
    interval_ms: tuple[int, int] = (300, 1_500)
    """Between two faults, on average; drawn for each seed."""
    duration_ms: tuple[int, int] = (8_000, 16_000)
    pause_max_ms: tuple[int, int] = (20, 400)
    """How long at most a producer waits before it sends more; drawn for each producer."""
    poll_max_ms: tuple[int, int] = (40, 300)
    """The same for consumers."""
    five_brokers: float = 1 / 4
    """How likely there are five brokers, two of which do not vote."""
    write_caching: float = 1 / 5
    """How likely topics commit what is in the page cache. Then no two machines lose it at once."""
    groups: float = 1 / 3
    """How likely groups commit offsets."""
    members: float = 1 / 3
    """How likely a group has members."""
    classic_members: float = 0.0
    """How likely each start of a group's member uses the classic protocol."""
    transactions: float = 1 / 3
    """How likely there are transactions, and a group that processes what they write."""
    compaction: float = 1 / 4
    """How likely there is a compacted topic, with transactions of its own."""
    compacts_often: bool = False
    """Whether compaction is as frequent without that topic."""
    compaction_lag: float = 1 / 2
    """How likely that topic has ``max.compaction.lag.ms``."""
    tombstones: float = 1 / 4
    """Their share of its records."""
    second_version: float = 1 / 2
    """How likely producers use the second version of transactions."""
    safe_producers: float = 1 / 3
    retention: float = 1 / 4
    """How likely the records of a topic expire after some seconds."""
    acks_all: float = 3 / 4
    hanging_disk_drill: float = 1 / 12
    hanging_leader_drill: float = 1 / 6
    """Of the seeds with transactions."""
    demotion: float = 7 / 8
    """How likely brokers measure each other, and are demoted automatically."""
    has_default_limits: bool = False
    """Whether brokers wait as long as real ones, and rarely fill a file; for timing clients."""
    lag_time_max_ms: tuple[int, int] = (1_000, 3_000)
    """``replica.lag.time.max.ms``; drawn for each seed."""
    topics_min: int = 1
    topics_max: int = 3
    replication_factors: Sequence[int] = (1, 2, 3, 3, 3)
    recovery_max_ms: int = RECOVERY_MAX_MS
    has_archive: bool = False
    """Whether all topics are archived, except compacted ones."""
    services: Sequence[tuple[float, Callable[[Plan], ServiceWorkload]]] = ()
    """The workloads of further services, each with its probability."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Outcome:
    """What became of one seed."""

    seed: int
    violation: Violation | None
    virtual_ms: int
    events: int
    digest: int
    acknowledged: int
    counts: Counter[str]
    last_events: tuple[Noted, ...]


class Scenario:
    """One seed's cluster, clients and nemesis."""

    def __init__(self, seed: int, profile: Profile) -> None:
        """Draw the shape."""
        self.world = World(seed)
        self.network = Network(self.world)
        self.history = History()
        archives = Archives(self.world) if profile.has_archive else None
        self.invariants = Invariants(archives, Lifetimes(self.world))
        self._profile = profile
        world = self.world
        brokers = 5 if world.chance(profile.five_brokers) else 3
        compacts = world.chance(profile.compaction)
        settings = _draw_settings(world, profile, archives, compacts=compacts)
        self.machines = [
            BrokerMachine(
                world,
                self.network,
                number,
                settings=settings,
                machinery=profile.machinery,
                watcher=self.invariants,
            )
            for number in range(brokers)
        ]
        self._write_caching = world.chance(profile.write_caching)
        for machine in self.machines:
            machine.keeps_page_cache = self._write_caching
        self.nemesis = profile.nemesis(
            world,
            self.network,
            self.machines,
            self.invariants,
            interval_ms=world.between(*profile.interval_ms),
            weights=profile.weights,
        )
        self.topics = [
            self._topic(f"topic{number}", brokers, configs=self._retention())
            for number in range(world.between(profile.topics_min, profile.topics_max))
        ]
        self.transactional_topics: list[NewTopic] = []
        if world.chance(profile.transactions):
            self.transactional_topics = [
                self._topic(TRANSFERS, brokers, partitions=2),
                self._topic(PROCESSED, brokers, partitions=1),
            ]
        self.compacted_topics: list[NewTopic] = []
        if compacts:
            accounts = self._topic(ACCOUNTS, brokers, partitions=2, configs=self._compaction())
            self.compacted_topics.append(accounts)
        self.services = self._draw_services()
        self.transactions: list[TransactionWorkload] = []
        self.groups: list[GroupWorkload] = []
        self.producers: list[SimulatedProducer] = []
        self.consumers: list[SimulatedConsumer] = []
        self.committers: list[SimulatedCommitter] = []

    # --- The shape ---

    def _draw_services(self) -> list[ServiceWorkload]:
        def new_topic(name: str, configs: Mapping[str, str]) -> NewTopic:
            return self._topic(name, len(self.machines), configs=configs)

        plan = Plan(self.world, self.machines, self.invariants, self._all_topics(), new_topic)
        return [make(plan) for chance, make in self._profile.services if self.world.chance(chance)]

    def _retention(self) -> dict[str, str]:
        if self.world.chance(self._profile.retention):
            return {"retention.ms": str(self.world.between(1_000, 4_000))}
        return {}

    def _compaction(self) -> dict[str, str]:
        world = self.world
        configs = {
            CLEANUP_POLICY_KEY: "compact",
            "delete.retention.ms": str(world.random.choice((0, 0, 300, 300, 1_000, INT64_MAX))),
            "min.cleanable.dirty.ratio": world.random.choice(("0.01", "0.01", "0.5")),
        }
        if world.chance(self._profile.compaction_lag):
            configs[COMPACTION_LAG_KEY] = str(COMPACTION_LAG_MAX_MS)
        return configs

    def _topic(
        self,
        name: str,
        brokers: int,
        *,
        partitions: int | None = None,
        configs: Mapping[str, str] | None = None,
    ) -> NewTopic:
        world = self.world
        replication_factor = world.random.choice(self._profile.replication_factors)
        configs = {
            **(configs or {}),
            MIN_INSYNC_KEY: str(world.between(1, min(2, replication_factor))),
            "flush.ms": str(FLUSH_MAX_MS),
            "file.delete.delay.ms": "1000",
        }
        if self._profile.weights.get("clock jump"):  # All clocks may fall behind the producers'.
            configs["message.timestamp.after.max.ms"] = str(TIMESTAMP_AFTER_MAX_MS)
        if self._profile.has_archive and CLEANUP_POLICY_KEY not in configs:
            configs |= archive_settings(world)
        if self._write_caching:
            configs[WRITE_CACHING_KEY] = "true"
        return NewTopic(
            name=name,
            partitions=world.between(1, 2) if partitions is None else partitions,
            replication_factor=min(replication_factor, brokers),
            configs=configs,
        )

    # --- The course ---

    def run(self) -> None:
        """Run it; raises :exc:`Violation`."""
        world = self.world
        for machine in self.machines:
            world.after(world.between(0, 500), "start", machine.start)
        self.world.run_until_nothing(self._has_formed, FORMING_MAX_MS, "ClusterForms")
        self._create_topics()
        self._start_clients()
        self._drill()
        self.nemesis.start()
        world.run_until(world.now_ms + world.between(*self._profile.duration_ms))
        self.nemesis.end()
        Operator(world, self.machines, self.invariants).look()
        for client in self._writers():
            client.sending = False
        for group in self.groups:
            group.heal()
        for workload in self.transactions:
            workload.end()
        for service in self.services:
            service.end()
        world.run_until_nothing(self._has_recovered, self._profile.recovery_max_ms, "Recovers")
        self._await_compaction()
        ledgers = [self.invariants.ledger(each) for each in partitions_of(self._all_topics())]
        values = check_everything(self.machines, ledgers, self.history)
        self.history.transactions.check(values)
        for service in self.services:
            own = {each: self._equal_values(each) for each in partitions_of(service.topics)}
            service.check({**values, **own})

    def _equal_values(self, partition: TopicPartition) -> Mapping[Offset, bytes]:
        logs = list(logs_of(self.machines, partition).values())
        check_replicas(partition, logs)
        return committed_values(read_whole_log(logs[0]))

    def end(self) -> None:
        """Leave nothing behind that runs."""
        for group in self.groups:
            group.close()
        for workload in self.transactions:
            workload.close()
        for service in self.services:
            service.close()
        for machine in self.machines:
            if machine.process is not None:
                machine.disk.switch_off()
                machine.process.die()

    def _drill(self) -> None:
        drills = Drills(self.world, self.machines, self.invariants)
        # With write caching, nothing waits for a sync at once.
        if not self._write_caching and self.world.chance(self._profile.hanging_disk_drill):
            drills.hanging_disk(partitions_of(self.topics)[0])
        elif self.transactions and self.world.chance(self._profile.hanging_leader_drill):
            written = partitions_of([*self.transactional_topics, *self.compacted_topics])
            drills.hanging_leader(written[0])

    def _await_compaction(self) -> None:
        """A topic that has gone quiet is compacted within its lag, if clocks and disks allow."""
        topics = [topic for topic in self.compacted_topics if COMPACTION_LAG_KEY in topic.configs]
        if topics and not (self.world.counts["clock jumps"] or self.world.counts["full disks"]):
            self.world.run_until_nothing(
                lambda: (
                    self._has_recovered()
                    or what_is_not_compacted(self.machines, partitions_of(topics))
                ),
                COMPACTED_MAX_MS,
                "QuietIsCompacted",
            )

    def _all_topics(self) -> tuple[NewTopic, ...]:
        return (*self.topics, *self.transactional_topics, *self.compacted_topics)

    def _create_topics(self) -> None:
        own = (topic for service in self.services for topic in service.topics)
        if topics := (*self._all_topics(), *own):
            self._submit(CreateTopics(topics=topics))
        for service in self.services:
            for request in service.requests:
                self._submit(request)
        if self.services:
            self.world.run_until_nothing(
                lambda: what_is_missing(self.machines, self.invariants.image, ()),
                FORMING_MAX_MS,
                "ClusterForms",
            )

    def _submit(self, request: Request) -> None:
        """Run until the controller has accepted a request, with each of its resources."""
        results: list[Any] = []
        process = self.machines[0].process
        assert process is not None

        def submit() -> None:
            process.submit(request, answered)

        def answered(answer: object) -> None:
            if isinstance(answer, tuple):
                results.extend(each.error for each in answer)
            elif answer is None:
                results.append(None)
            else:
                assert isinstance(answer, RetriableError), answer
                submit()

        submit()
        self.world.run_until_nothing(
            lambda: None if results else f"no response to {request}", FORMING_MAX_MS, "ClusterForms"
        )
        for each in results:
            assert each is None or isinstance(each, TopicAlreadyExistsError), each

    def _start_clients(self) -> None:
        world, profile = self.world, self._profile
        site = Site(
            classic_members=self._profile.classic_members,
            world=world,
            network=self.network,
            brokers=[int(machine.id) for machine in self.machines],
            numbers=count(),
            history=self.history,
            updates=Updates(
                profile.tombstones,
                producers_expire=self.machines[0].settings.producer_expiration_ms is not None,
            ),
            second_version=profile.second_version,
            safe_producers=profile.safe_producers,
        )
        ids = ProducerIds()
        for topic in self.topics:
            for _ in range(world.between(1, 2)):
                self._add_producer(site, topic, ids)
            self.consumers += [
                SimulatedConsumer(
                    world,
                    self.network,
                    next(site.numbers),
                    site.brokers,
                    partition=partition,
                    pause_max_ms=world.between(*profile.poll_max_ms),
                    history=self.history,
                )
                for partition in partitions_of([topic])
            ]
        # A retry of a producer that has expired meanwhile would be appended twice, as in Kafka.
        if not site.updates.producers_expire:
            for topic in self.compacted_topics:
                self._add_producer(site, topic, ids)
        if world.chance(profile.groups):
            self.committers = [
                SimulatedCommitter(
                    world,
                    self.network,
                    next(site.numbers),
                    site.brokers,
                    partition=partition,
                    pause_max_ms=world.between(*profile.poll_max_ms),
                )
                for partition in partitions_of(self.topics)
            ]
        self._draw_groups(site)
        for client in (*self.producers, *self.consumers, *self.committers):
            client.start()
        for group in self.groups:
            group.start()
        for service in self.services:
            service.start(site)

    def _add_producer(self, site: Site, topic: NewTopic, ids: ProducerIds) -> None:
        world, is_keyed = self.world, topic in self.compacted_topics
        load = Load(
            acks=ACKS_ALL if is_keyed or world.chance(self._profile.acks_all) else 1,
            pause_max_ms=world.between(*self._profile.pause_max_ms) * (3 if is_keyed else 1),
            records_max=world.between(1, 3),
            value_bytes=world.random.choice((0, 0, 100)),
            updates=site.updates if is_keyed else None,
        )
        producer = SimulatedProducer(
            world,
            self.network,
            next(site.numbers),
            site.brokers,
            partitions=partitions_of([topic]),
            load=load,
            ids=ids,
            history=self.history,
        )
        self.producers.append(producer)

    def _draw_groups(self, site: Site) -> None:
        if self.world.chance(self._profile.members):
            self.groups.append(committing_group(site, "members", partitions_of(self.topics)))
        if self.transactional_topics:
            transfers, processed = (partitions_of([each]) for each in self.transactional_topics)
            self.transactions.append(
                TransactionWorkload(site, transfers=transfers, processed=processed)
            )
        if self.compacted_topics:
            accounts = partitions_of(self.compacted_topics)
            self.transactions.append(TransactionWorkload(site, transfers=accounts))
        for workload in self.transactions:
            self.groups += workload.groups
            self.consumers += workload.consumers
            workload.start()

    def _writers(self) -> Sequence[SimulatedProducer | SimulatedCommitter]:
        return (*self.producers, *self.committers)

    def _has_formed(self) -> str | None:
        return who_does_not_serve(self.machines, self.invariants.image)

    def _has_recovered(self) -> str | None:
        waiting = next((client.name for client in self._writers() if not client.is_done), None)
        readers: list[Reader] = [*self.consumers]
        for group in self.groups:
            readers += group.positions()
        return (
            self._has_formed()
            or (waiting and f"{waiting} waits for an answer")
            or next((missing for each in self.transactions if (missing := each.missing())), None)
            or next((missing for group in self.groups if (missing := group.missing())), None)
            or what_is_missing(self.machines, self.invariants.image, readers)
            or next((missing for each in self.services if (missing := each.missing())), None)
        )


USUAL: Final = Profile(services=((3 / 4, NewProducersWorkload),))


def run_seed(
    seed: int, profile: Profile = USUAL, *, began: Callable[[World], None] = lambda _: None
) -> Outcome:
    """Run one seed to its end, good or bad. ``began`` gets its world, to watch it."""
    scenario = Scenario(seed, profile)
    began(scenario.world)
    with logged_to(scenario.world):
        try:
            return _run(scenario)
        finally:
            scenario.end()


def _run(scenario: Scenario) -> Outcome:
    world = scenario.world
    violation: Violation | None = None
    try:
        scenario.run()
    except Violation as found:
        violation = found
    except (AssertionError, OttlaError, NodeStoppedError) as error:
        violation = Violation("NothingUnexpected", f"{type(error).__name__}: {error}")
        violation.__cause__ = error
    return Outcome(
        seed=world.seed,
        violation=violation,
        virtual_ms=world.now_ms,
        events=world.events,
        digest=world.digest ^ scenario.history.digest,
        acknowledged=scenario.history.acknowledged,
        counts=world.counts,
        last_events=tuple(world.history),
    )


def _draw_settings(
    world: World, profile: Profile, archives: Archives | None, *, compacts: bool
) -> ClusterSettings:
    seed, is_often = world.seed, compacts or profile.compacts_often
    settings = ClusterSettings(
        voters=frozenset(map(BrokerId, range(profile.founders[seed % len(profile.founders)]))),
        raft=_raft_settings(world),
        session_timeout_ms=world.between(1_000, 2_500),
        replica_lag_time_max_ms=world.between(*profile.lag_time_max_ms),
        segment_bytes=world.random.choice((1_024, 4_096, 1_024 if archives else 1 << 20)),
        restart_point_bytes=1 if seed % 3 == 0 else RESTART_POINT_BYTES,
        journal_file_bytes=JOURNALS[seed % len(JOURNALS)],
        checkpoint_interval_ms=2_500 if seed % 2 else 60_000,
        disk_timeout_ms=DISK_TIMEOUT_MS,
        compaction_backoff_ms=world.between(100, 500) if is_often else 3_000,
        producer_expiration_ms=world.random.choice((None, 2_000)),
        demotes=world.chance(profile.demotion),
        probation_ms=PROBATION_MS,
        archives=archives,
    )
    return _with_default_limits(settings) if profile.has_default_limits else settings


def _with_default_limits(settings: ClusterSettings) -> ClusterSettings:
    return ClusterSettings(
        voters=settings.voters,
        raft=RaftSettings(),
        session_timeout_ms=3_000,
        replica_lag_time_max_ms=30_000,
        segment_bytes=1 << 20,
        journal_file_bytes=(1 << 17, 1 << 17),
        checkpoint_interval_ms=60_000,
        demotes=settings.demotes,
    )


def _raft_settings(world: World) -> RaftSettings:
    snapshots_often = world.chance(1 / 3)
    return RaftSettings(
        heartbeat_interval_ms=100,
        election_timeout_min_ms=500,
        election_timeout_max_ms=1_000,
        campaign_delay_max_ms=world.random.choice((8, 50, 150)),
        log_entries_max=20 if snapshots_often else 5_000,
        trailing_entries_max=3 if snapshots_often else 500,
        snapshot_chunk_bytes=300 if snapshots_often else 1 << 20,
        append_bytes_max=1_000,
        in_flight_bytes_max=4_000,
    )
