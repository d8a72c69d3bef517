"""Clients that schedule, replace and cancel records, and the checks of what was delivered.

===========================  =====================================================================
``ScheduledIsDelivered``     the last version of each id is in its target, unless it was cancelled
``ScheduledIsNotEarly``      the true time and the record's timestamp have reached the due time
``CancelledIsNotDelivered``  nor is a version that was replaced or cancelled before it was due
``ScheduledKeepsPartition``  a record with a key is in that key's partition
===========================  =====================================================================
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from ottla.common.record import schedule_headers
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.key_hash import partition_for_key
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.controller.requests import NewTopic, Request
from ottla.model.errors import RetriableError
from ottla.model.ids import Offset, TopicPartition
from ottla.model.topic_names import SCHEDULED_RECORDS
from ottla.replication.leader import ACKS_ALL
from simulation.checks.checker import committed_values, read_whole_log
from simulation.checks.recovery import logs_of
from simulation.checks.true_time import delivery_tolerance_ms, true_ms
from simulation.workloads.clients.conversation import Ask, Produce
from simulation.workloads.clients.producers_consumers import (
    APPEND_TIMEOUT_MS,
    CALL_TIMEOUT_MS,
    RETRY_MAX_MS,
    RETRY_MIN_MS,
    Client,
)
from simulation.workloads.service_workload import Plan, partitions_of
from simulation.workloads.workload import Site
from simulation.world import LOOK_INTERVAL_MS, Violation, World

TARGET: Final = "reminders"
DELAY_MAX_MS: Final = 5_000
DISTANT_MS: Final = 600_000
"""Longer than any seed."""
FIRST_PRODUCER_ID: Final = 1 << 41

_LOG: Final = TopicPartition(SCHEDULED_RECORDS, 0)


@dataclass(slots=True)
class Version:
    """One scheduled record; its value is unique."""

    schedule_id: bytes
    value: bytes
    due_ms: int
    is_withdrawn: bool = False
    """Its replacement or cancellation was acknowledged before it was due by every clock."""


class _SchedulingClient(Client):
    """An idempotent producer with one batch in flight, which it retries until it is accepted."""

    def __init__(
        self, world: World, site: Site, target: str, *, replaces: bool, distant: float
    ) -> None:
        super().__init__(world, site.network, next(site.numbers), site.brokers)
        self._target = target
        self._replaces = replaces
        self._distant = distant
        self.versions: list[Version] = []
        self.latest: dict[bytes, Version] = {}
        self.accepted_count = 0
        """How many of :attr:`versions` were acknowledged."""
        self.sending = True
        self.batch: bytes | None = None
        self._superseded: list[Version] = []
        self._sequence = 0
        self._pause_max_ms = world.between(60, 300)

    def start(self) -> None:
        self.after(self.world.between(1, self._pause_max_ms), "schedule", self._send_next)

    def _send_next(self) -> None:
        if not self.sending:
            return
        builder = BatchBuilder(
            producer_id=FIRST_PRODUCER_ID + self.number,
            producer_epoch=0,
            base_sequence=self._sequence,
        )
        for _ in range(self.world.between(1, 3)):
            self._add_request(builder)
        self._sequence += builder.record_count
        self.batch = builder.build()
        self._send()

    def _add_request(self, builder: BatchBuilder) -> None:
        world, wall_ms = self.world, self.clock.wall_ms()
        value = b"%d:%d" % (self.number, len(self.versions))
        headers = [(schedule_headers.TOPIC, self._target.encode())]
        schedule_id = value
        if self._replaces and self.latest and world.chance(1 / 2):
            # Often the one that is being delivered, so that the request races with its tombstone.
            pending = list(self.latest.values())
            nearest = min(pending, key=lambda each: abs(each.due_ms - wall_ms))
            old = nearest if world.chance(1 / 2) else world.random.choice(pending[-20:])
            schedule_id = old.schedule_id
            self._superseded.append(self.latest.pop(schedule_id))
            if world.chance(1 / 2):
                builder.append(key=schedule_id, value=None, headers=headers, timestamp_ms=wall_ms)
                return
        due_ms = wall_ms + world.between(0, world.random.choice((300, DELAY_MAX_MS)))
        if self._distant and world.chance(self._distant):
            due_ms += DISTANT_MS
        self.latest[schedule_id] = version = Version(schedule_id, value, due_ms)
        self.versions.append(version)
        headers.append((schedule_headers.NOT_BEFORE, b"%d" % due_ms))
        if world.chance(1 / 2):
            headers.append((schedule_headers.KEY, value))
        builder.append(key=schedule_id, value=value, headers=headers, timestamp_ms=wall_ms)

    def _send(self) -> None:
        assert self.batch is not None
        leader = self.leader_of(_LOG)
        if leader is None:
            self._create_topic()
        else:
            request = Produce(_LOG, self.batch, ACKS_ALL, APPEND_TIMEOUT_MS)
            self._network.call(
                self, leader, request, replied=self._replied, timeout_ms=CALL_TIMEOUT_MS
            )

    def _create_topic(self) -> None:
        request = Ask(
            lambda served: served.cluster.metadata([SCHEDULED_RECORDS], allow_auto_creation=False)
        )
        broker = self.world.random.choice(self._brokers)
        self._network.call(
            self, broker, request, replied=lambda _: self._retry(), timeout_ms=CALL_TIMEOUT_MS
        )

    def _retry(self) -> None:
        self.ask_metadata()
        self.after(self.world.between(RETRY_MIN_MS, RETRY_MAX_MS), "retry", self._send)

    def _replied(self, answer: object | None) -> None:
        if answer is None or isinstance(answer, RetriableError):
            self._retry()
            return
        if not isinstance(answer, int):
            raise Violation("NoLostWrite", f"the schedule of {self.name} is rejected: {answer}")
        latest_ms = self.clock.wall_ms() + delivery_tolerance_ms(self.world)
        for version in self._superseded:
            version.is_withdrawn = latest_ms < version.due_ms
        self._superseded.clear()
        self.batch, self.accepted_count = None, len(self.versions)
        self.start()


class ScheduleWorkload:
    """See :class:`.ServiceWorkload`."""

    target = TARGET
    replaces = True
    """Whether its clients also replace and cancel their records."""

    def __init__(self, plan: Plan, *, distant: float = 0.0) -> None:
        """Let the share ``distant`` of the records be due only after the seed's end."""
        self._plan = plan
        self._distant = distant
        self.topics: Sequence[NewTopic] = [plan.new_topic(self.target, {})]
        self.requests: Sequence[Request] = ()
        self._clients: list[_SchedulingClient] = []

    def start(self, site: Site) -> None:
        self._clients = [
            _SchedulingClient(
                site.world, site, self.target, replaces=self.replaces, distant=self._distant
            )
            for _ in range(2)
        ]
        for client in self._clients:
            client.start()
        self._watch(dict.fromkeys(partitions_of(self.topics), 0))

    def _watch(self, seen: dict[TopicPartition, int]) -> None:
        """Check the batches that were committed since those ``seen``, now and again."""
        world = self._plan.world
        for partition, count in seen.items():
            batches = self._plan.invariants.ledger(partition).committed_batches
            seen[partition], versions = len(batches), self.versions() if batches[count:] else {}
            for record in (each for batch in batches[count:] for each in iterate_records(batch)):
                version = versions[record.value or b""]
                if (early_ms := version.due_ms - true_ms(world)) > delivery_tolerance_ms(world):
                    raise Violation("ScheduledIsNotEarly", f"{version} is {early_ms} ms early")
        world.after(LOOK_INTERVAL_MS, "deliveries", lambda: self._watch(seen))

    def _distant_values(self) -> set[bytes]:
        """Return the values that are not withdrawn, and will not be due before the seed ends."""
        end_ms = true_ms(self._plan.world) + DELAY_MAX_MS
        latest = (each for client in self._clients for each in client.latest.values())
        return {each.value for each in latest if each.due_ms > end_ms}

    def versions(self) -> dict[bytes, Version]:
        """Return all records that clients have sent, by value."""
        return {each.value: each for client in self._clients for each in client.versions}

    def accepted(self) -> set[bytes]:
        """Return the acknowledged values that no client has asked to replace or cancel."""
        return {
            version.value
            for client in self._clients
            for version in client.versions[: client.accepted_count]
            if client.latest.get(version.schedule_id) is version
        }

    def end(self) -> None:
        for client in self._clients:
            client.sending = False

    def missing(self) -> str | None:
        if any(client.batch is not None for client in self._clients):
            return "a request to schedule records is not acknowledged"
        if not any(client.versions for client in self._clients):
            return None
        for machine in self._plan.machines:
            if machine.process is not None and machine.process.started:
                schedule = machine.process.broker.wired.scheduler.schedule
                if schedule is not None and schedule.is_loaded:
                    return self._what_is_pending(schedule.timetable.pending_count)
        return "no broker has loaded the scheduled records"

    def _what_is_pending(self, count: int) -> str | None:
        waiting = self._distant_values()
        for partition in partitions_of(self.topics) if waiting else ():
            batches = self._plan.invariants.ledger(partition).committed_batches
            waiting.difference_update(committed_values(batches).values())  # after clock jumps
        if count != len(waiting):
            return f"{count} scheduled records are pending, and {len(waiting)} are not due"
        return None

    def check(self, values: Mapping[TopicPartition, Mapping[Offset, bytes]]) -> None:
        versions = self.versions()
        partitions = partitions_of(self.topics)
        delivered = {value for each in partitions for value in values[each].values()}
        for partition in partitions:
            log = next(iter(logs_of(self._plan.machines, partition).values()))
            for batch in read_whole_log(log):
                for record in iterate_records(batch):
                    _check_delivery(record, versions[record.value or b""])
                    key = record.key
                    if key and partition_for_key(key, len(partitions)) != partition.partition:
                        raise Violation("ScheduledKeepsPartition", f"{key!r} is in {partition}")
        latest = (each for client in self._clients for each in client.latest.values())
        excused = delivered | self._distant_values()
        self._check_undelivered({each.value: each for each in latest if each.value not in excused})
        self._plan.world.counts["scheduled records"] += len(delivered)

    def _check_undelivered(self, versions: Mapping[bytes, Version]) -> None:
        for version in versions.values():
            raise Violation("ScheduledIsDelivered", f"{version} was not delivered")

    def close(self) -> None:
        for client in self._clients:
            client.die()


def _check_delivery(record: Record, version: Version) -> None:
    if record.timestamp_ms < version.due_ms:
        raise Violation("ScheduledIsNotEarly", f"{version} was delivered at {record.timestamp_ms}")
    if version.is_withdrawn:
        raise Violation("CancelledIsNotDelivered", f"{version} was delivered")
