"""Keeps a :class:`Schedule` while this broker leads its log.

``__scheduled_records`` has one partition, so that a cancellation meets its record whichever
partitioner a client uses. Until a client asks for the topic, it does not exist, and nothing runs.
"""

import asyncio
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.coordination.coordinator.coordinator_topic import CoordinatorTopic
from ottla.cluster.coordination.scheduling.schedule import Schedule, ScheduleContext
from ottla.cluster.replicas.partitions.replica_manager import ReplicaManager
from ottla.cluster.replicas.partitions.settings import SettingsOf
from ottla.common.config.contracts import contract_of
from ottla.common.metrics.samples import ScheduledSample
from ottla.common.runtime.waiting import wait_for_event
from ottla.coordinator.scheduling.records import Target
from ottla.model.errors import (
    CoordinatorNotAvailableError,
    LeaderNotAvailableError,
    NotLeaderOrFollowerError,
    RequestTimedOutError,
)
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.image import ClusterImage
from ottla.model.topic_names import INTERNAL_TOPICS, SCHEDULED_RECORDS

LOAD_WAIT_MAX_MS: Final = 5_000
"""How long a request waits for a new leader to load the log. The client then retries."""

_PARTITION: Final = TopicPartition(SCHEDULED_RECORDS, 0)


class Targets:
    """Describes topics as targets, once per image."""

    def __init__(self, metadata: MetadataCache, settings_of: SettingsOf) -> None:
        self._metadata = metadata
        self._settings_of = settings_of
        self._image: ClusterImage | None = None
        self._known: dict[str, Target] = {}

    def of(self, name: str) -> Target | None:
        """Return a topic that can be a target."""
        image = self._metadata.image
        if image is not self._image:
            self._image, self._known = image, {}
        if name not in self._known:
            topic = image.topics.get(name)
            if topic is None or name in INTERNAL_TOPICS:
                return None
            settings = self._settings_of(topic.configs, image)
            rules = settings.rules
            self._known[name] = Target(
                name,
                topic.topic_id,
                [part.leader != NO_BROKER for part in topic.partitions],
                min(rules.max_message_bytes, rules.segment_bytes),
                settings.is_compacted,
                settings.schema_check(name, image),
                settings.has_key_index,
                settings.mirror_source,
                contract_of(image, name).key_hash,
            )
        return self._known[name]


class Scheduler:
    """Used on one event loop."""

    def __init__(
        self,
        metadata: MetadataCache,
        partitions: ReplicaManager,
        topic: CoordinatorTopic,
        context: ScheduleContext,
    ) -> None:
        self._metadata = metadata
        self._partitions = partitions
        self._topic = topic
        self.context = context
        self.schedule_type = Schedule
        self._tasks: asyncio.TaskGroup | None = None
        self._running: tuple[Schedule, asyncio.Task[None]] | None = None
        metadata.subscribe(self._follow)

    @property
    def schedule(self) -> Schedule | None:
        """The schedule, while this broker leads its log."""
        return self._running[0] if self._running and self._running[0].is_current else None

    async def run(self) -> None:
        """Run schedules until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            self._tasks = tasks
            try:
                self._follow(self._metadata.image)
                await asyncio.Event().wait()
            finally:
                self._tasks = self._running = None

    async def create_topic(self) -> None:
        """Create ``__scheduled_records`` unless it exists.

        Raises:
            LeaderNotAvailableError: the topic could not be created.
        """
        try:
            await self._topic.ensure()
        except CoordinatorNotAvailableError as error:
            raise LeaderNotAvailableError(str(error)) from error

    async def loaded(self) -> Schedule:
        """Return the current schedule once it is loaded; raise a client's error otherwise."""
        self._follow(self._metadata.image)
        if (schedule := self.schedule) is not None:
            if not schedule.settled.is_set():
                await wait_for_event(schedule.settled, LOAD_WAIT_MAX_MS)
            if schedule.is_loaded and schedule.is_current:
                return schedule
            if not schedule.settled.is_set():
                raise RequestTimedOutError(
                    f"the new leader of {SCHEDULED_RECORDS} is still loading it; retry"
                )
        raise NotLeaderOrFollowerError(
            f"this broker does not lead {_PARTITION}; refresh the metadata"
        )

    def sample(self) -> ScheduledSample:
        """Return the state for the metrics."""
        counts, pending, overdue_ms = self.context.counts, 0, 0
        if self.schedule is not None:
            timetable = self.schedule.timetable
            pending = timetable.pending_count
            overdue_ms = timetable.overdue_ms(wall_ms=self.context.log.clock.wall_ms())
        return ScheduledSample(
            pending, overdue_ms / 1000, counts.delivered, counts.failed, counts.dropped
        )

    def _follow(self, _: ClusterImage) -> None:
        if self._running is not None:
            schedule, task = self._running
            if schedule.is_current:
                return
            self._running = None
            schedule.settled.set()
            task.cancel()
        partition = self._partitions.partitions.get(_PARTITION)
        if partition is None or not partition.is_leader or self._tasks is None:
            return
        schedule = self.schedule_type(partition, self.context)
        self._running = schedule, self._tasks.create_task(schedule.run())
