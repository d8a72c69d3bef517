"""Cluster metadata for clients, and a description of this broker for operators.

A metadata request may also create a topic, if the client asks for that and
``auto.create.topics.enable`` allows it. The topic is created before the response, which therefore
names its leaders. If it cannot be created, only that topic gets an error. ``__scheduled_records``
is created by any request that names it.
"""

from collections.abc import AsyncGenerator, Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import Final

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import MetadataChange, TopicDescription, TopicsService
from ottla.cluster.serving.services.failover import Failover
from ottla.cluster.serving.services.metadata_watch import MetadataWatches
from ottla.cluster.serving.services.recent_changes import RecentChanges
from ottla.cluster.serving.services.replica_description import ReplicaDescription
from ottla.cluster.serving.services.topics import check_topic_count, why_unknown
from ottla.common.runtime.recent_events import RECENT_EVENTS
from ottla.controller.requests import NewTopic
from ottla.model.administration import (
    BrokerDescription,
    KafkaListener,
    LinkFailure,
    Machine,
    RecentChange,
)
from ottla.model.confirmation import Confirmation
from ottla.model.delays import Delays
from ottla.model.errors import (
    InvalidRequestError,
    OttlaError,
    RequestTimedOutError,
    Result,
    TopicAlreadyExistsError,
)
from ottla.model.ids import NO_BROKER, BrokerId, TopicId, TopicPartition
from ottla.model.image import BrokerImage, ClusterImage, TopicImage
from ottla.model.limits import TOPICS_PER_REQUEST_MAX
from ottla.model.load import BrokerLoad
from ottla.model.topic_names import INTERNAL_TOPICS, SCHEDULED_RECORDS

AUTO_CREATION_WAIT_MAX_MS: Final = 10_000
"""How long a metadata request waits for a topic that it auto-creates. The client's other requests
on that connection wait too, and the client retries anyway.
"""

METADATA_TOPICS_MAX: Final = 10_000
"""Topics in one metadata request. A client requests all the topics that it uses at once."""


class BrokerClusterService:
    """Describes the cluster and this broker."""

    def __init__(
        self,
        metadata: MetadataCache,
        topics: TopicsService,
        hosted: ReplicaDescription,
        *,
        broker_id: BrokerId,
        version: str,
        wall_ms: Callable[[], int],
        auto_create_topics: bool,
        machine: Callable[[], Machine | None] = lambda: None,
        load: Callable[[], Awaitable[BrokerLoad]] | None = None,
        lost_leaders: Callable[[], Mapping[BrokerId, float]] = dict,
        link_failures: Callable[[], tuple[LinkFailure, ...]] = tuple,
        archive_description_error: Callable[[], str] = str,
        confirmation: Callable[[], Confirmation | None] = lambda: None,
        delays: Callable[[], Delays | None] = lambda: None,
        coordinator_memory_ratio: Callable[[], float] = float,
        create_scheduled_records: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self._create_scheduled_records = create_scheduled_records
        self._metadata = metadata
        self._watches = MetadataWatches(metadata, hosted.why_offline, hosted.max_message_bytes)
        self._topics = topics
        self._hosted = hosted
        self._broker_id = broker_id
        self._version = version
        self._started_at_ms = wall_ms()
        self._auto_create_topics = auto_create_topics
        self._machine = machine
        self._load = load
        self._confirmation = confirmation
        self._delays = delays
        self._link_failures = link_failures
        self._coordinator_memory_ratio = coordinator_memory_ratio
        self._archive_description_error = archive_description_error
        self._failover = Failover(
            metadata, broker_id=broker_id, lost_leaders=lost_leaders, wall_ms=wall_ms
        )
        self._changes = RecentChanges(metadata, wall_ms)

    @property
    def image(self) -> ClusterImage:
        return self._metadata.image

    @property
    def topic_names(self) -> Mapping[TopicId, str]:
        return self._metadata.image.topic_names

    async def metadata(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        check_topic_count(len(names))
        failed = await self._create(names, allow_auto_creation=allow_auto_creation)
        return [
            (name, failed.get(name, result))
            for name, result in self._topics.describe_topics(names, include_internal=False)
        ]

    def just_fenced(self) -> Sequence[BrokerImage]:
        return self._failover.just_fenced()

    async def find_topics(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicImage]]]:
        if len(names) > METADATA_TOPICS_MAX:
            raise InvalidRequestError(
                f"the request has {len(names)} topics; specify at most {METADATA_TOPICS_MAX}, or "
                "request all topics"
            )
        failed = await self._create(names, allow_auto_creation=allow_auto_creation)
        await self._failover.wait_for_elections(names)
        image = self.image
        return [
            # A topic that exists is an answer, even if it was not usable in time.
            (name, image.topics.get(name) or failed.get(name) or why_unknown(name))
            for name in names
        ]

    def watch(self, names: Sequence[str]) -> AsyncGenerator[MetadataChange]:
        check_topic_count(len(names))
        return self._watches.watch(names)

    def offline_partitions(self) -> int:
        # What is wrong with a log here is reported to the controller, so that every broker says the
        # same.
        return sum(
            part.leader == NO_BROKER
            for topic in self.image.topics.values()
            for part in topic.partitions
        )

    async def describe_broker(
        self, *, with_partitions: bool = True, only: Collection[TopicPartition] | None = None
    ) -> BrokerDescription:
        registered = self.image.brokers.get(self._broker_id)
        directories = await self._hosted.describe_log_directories(
            with_partitions=with_partitions, only=only
        )
        produced_bytes, fetched_bytes = self._hosted.transferred()
        return BrokerDescription(
            broker_id=self._broker_id,
            version=self._version,
            started_at_ms=self._started_at_ms,
            log_directories=directories,
            produced_bytes=produced_bytes,
            fetched_bytes=fetched_bytes,
            load=None if self._load is None else await self._load(),
            producers=self._hosted.producers.describe(),
            coordinator_memory_ratio=self._coordinator_memory_ratio(),
            machine=self._machine(),
            confirmation=self._confirmation(),
            delays=self._delays(),
            link_failures=self._link_failures(),
            archive_description_error=self._archive_description_error(),
            kafka_listeners=tuple(
                KafkaListener(
                    name=each.name,
                    host=each.host,
                    port=each.port,
                    security_protocol=each.security_protocol,
                    any_address=each.any_address,
                )
                for each in (() if registered is None else registered.listeners)
            ),
        )

    def recent_changes(self) -> Sequence[RecentChange]:
        return self._changes.list()

    def log_events(self) -> Sequence[str]:
        return RECENT_EVENTS.lines()

    async def _create(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> dict[str, OttlaError]:
        """Create what the request may create; return why some topics could not be."""
        failed: dict[str, OttlaError] = {}
        if allow_auto_creation and self._auto_create_topics:
            failed = await self._create_missing(names)
        if SCHEDULED_RECORDS in names and self._create_scheduled_records is not None:
            try:
                await self._create_scheduled_records()
            except OttlaError as error:
                failed[SCHEDULED_RECORDS] = error
        return failed

    async def _create_missing(self, names: Sequence[str]) -> dict[str, OttlaError]:
        """Create the topics that do not exist; return why some could not be."""
        missing = [
            name
            for name in dict.fromkeys(names)
            if name not in self.image.topics and name not in INTERNAL_TOPICS
        ][:TOPICS_PER_REQUEST_MAX]
        if not missing:
            return {}
        try:
            results = await self._topics.create_topics(
                [NewTopic(name) for name in missing],
                validate_only=False,
                timeout_ms=AUTO_CREATION_WAIT_MAX_MS,
            )
        except OttlaError as error:
            return dict.fromkeys(missing, error)
        failed: dict[str, OttlaError] = {}
        existing: list[str] = []
        for name, result in zip(missing, results, strict=True):
            if isinstance(result, TopicAlreadyExistsError):
                existing.append(name)
            elif isinstance(result, OttlaError):
                failed[name] = result
        await self._wait_known(existing)
        return failed

    async def _wait_known(self, names: Sequence[str]) -> None:
        """Wait until topics that another client has just created are known here too."""
        # If one was deleted since, it will never be known here; the answer is then that it is not.
        with suppress(RequestTimedOutError):
            await self._metadata.wait_for(
                lambda image: all(name in image.topics for name in names),
                timeout_ms=AUTO_CREATION_WAIT_MAX_MS,
                what="the creation of topics",
            )
