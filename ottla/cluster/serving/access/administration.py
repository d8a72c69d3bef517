"""Authorizes requests about topics, settings and the cluster.

A topic that a caller may not describe is not listed. A request that names it is rejected whether it
exists or not, and a request that has its id does not learn its name.
"""

from collections.abc import AsyncGenerator, Collection, Iterator, Mapping, Sequence
from typing import Final, Protocol

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.admin import (
    AdministrationService,
    ConfigsService,
    DescribedConfig,
    DescribedQuorum,
)
from ottla.cluster.api.admin_requests import operation_of
from ottla.cluster.api.services import (
    ClusterService,
    MetadataChange,
    TopicDescription,
    TopicsService,
)
from ottla.cluster.serving.access.authorizer import (
    CHANGE_ALLOWED,
    Authorizer,
    allowed,
    merged,
    record,
)
from ottla.cluster.serving.access.dead_letters import settings_refusal, with_authors
from ottla.cluster.serving.services.topics import why_unknown
from ottla.common.config.topic_settings import replaced_ids
from ottla.common.runtime.cache import Cache, entry_bytes
from ottla.common.security.access import AccessRules
from ottla.controller.requests import (
    CreatedTopic,
    NewPartitions,
    NewTopic,
    QuotaChanges,
    Reassignment,
    TypedRequest,
)
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType
from ottla.model.administration import (
    BrokerDescription,
    ChangeKind,
    ConfigChange,
    ConfigResource,
    ConfigResourceType,
    PlannedMove,
    RecentChange,
)
from ottla.model.errors import OttlaError, Result, TopicAuthorizationError, UnknownTopicIdError
from ottla.model.ids import BrokerId, TopicId, TopicPartition
from ottla.model.image import BrokerImage, ClusterImage, TopicImage
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS, SMALL_CACHE_BYTES_MAX
from ottla.model.queues import HELD_TOPICS, KEEP_UNFINISHED
from ottla.model.replacing import replace
from ottla.model.topic_names import INTERNAL_TOPICS

_VIEW_BYTES: Final = 600
"""A caller's view of the cluster, which shares its contents with the image."""


class AuthorizedTopicsService:
    """A ``TopicsService`` of topics that the caller may create, change or see."""

    def __init__(
        self, inner: TopicsService, authorizer: Authorizer, cluster: ClusterService
    ) -> None:
        """``cluster`` knows the names of topics by their ids."""
        self._inner = inner
        self._authorizer = authorizer
        self._cluster = cluster

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        refusals = [self._creation_refusal(topic) for topic in topics]
        created = await self._inner.create_topics(
            allowed(refusals, topics), validate_only=validate_only, timeout_ms=timeout_ms
        )
        return merged(refusals, created)

    async def delete_topics(
        self, topics: Sequence[str | TopicId], *, timeout_ms: int = ADMIN_TIMEOUT_DEFAULT_MS
    ) -> list[Result[None]]:
        refusals = [self._deletion_refusal(topic) for topic in topics]
        deleted = await self._inner.delete_topics(allowed(refusals, topics), timeout_ms=timeout_ms)
        return merged(refusals, deleted)

    async def create_partitions(
        self,
        topics: Sequence[NewPartitions],
        *,
        validate_only: bool,
        timeout_ms: int = ADMIN_TIMEOUT_DEFAULT_MS,
    ) -> list[Result[None]]:
        refusals = [
            self._authorizer.refusal_of_topic(Operation.ALTER, topic.name) for topic in topics
        ]
        done = await self._inner.create_partitions(
            allowed(refusals, topics), validate_only=validate_only, timeout_ms=timeout_ms
        )
        return merged(refusals, done)

    def describe_topics(
        self, names: Sequence[str], *, include_internal: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        return visible(
            self._authorizer,
            names,
            self._inner.describe_topics(names, include_internal=include_internal),
        )

    def _creation_refusal(self, topic: NewTopic) -> OttlaError | None:
        refusal = creation_refusal(self._authorizer, topic.name)
        if refusal is None and replaced_ids(topic.configs):
            return self._authorizer.refusal_of_topic(Operation.DELETE, topic.name)
        return refusal

    def _deletion_refusal(self, topic: str | TopicId) -> OttlaError | None:
        """Reject an unknown topic here: the controller may know one that the rules protect."""
        authorizer, image = self._authorizer, self._cluster.image
        name = topic if isinstance(topic, str) else image.topic_names.get(topic)
        if name is None:
            unknown = UnknownTopicIdError(f"no topic has the id {topic}; refresh the metadata")
            return None if authorizer.is_super_user() else unknown
        refusal = authorizer.refusal_of_topic(Operation.DELETE, name)
        if authorizer.allows_topic(Operation.DESCRIBE, name):
            return why_unknown(name) if refusal and name not in image.topics else refusal
        if isinstance(topic, str):
            return refusal or authorizer.refusal_of_topic(Operation.DESCRIBE, name)
        return TopicAuthorizationError(
            f"{CALLER.get().principal} may not describe the topic with the id {topic}; an "
            "administrator can allow it (ottla acl add)"
        )


def creation_refusal(authorizer: Authorizer, topic: str) -> OttlaError | None:
    """Return why the caller may not create a topic; it may create all, or this one."""
    if authorizer.allows(Operation.CREATE, CLUSTER):
        record(CHANGE_ALLOWED, Operation.CREATE, Resource(ResourceType.TOPIC, topic))
        return None
    return authorizer.refusal_of_topic(Operation.CREATE, topic)


def may_create(authorizer: Authorizer, topic: str) -> bool:
    """Whether the caller may create a topic, if it turns out that there is none."""
    return authorizer.allows(Operation.CREATE, CLUSTER) or authorizer.allows_topic(
        Operation.CREATE, topic
    )


def visible[V](
    authorizer: Authorizer, names: Sequence[str], found: Sequence[tuple[str, Result[V]]]
) -> list[tuple[str, Result[V]]]:
    """Return what was found, without what the caller may not see; ``names`` empty: all of it."""
    if not names:
        return [each for each in found if authorizer.allows_topic(Operation.DESCRIBE, each[0])]
    return [
        (name, authorizer.refusal_of_topic(Operation.DESCRIBE, name) or result)
        for name, result in found
    ]


class AuthorizedConfigsService:
    """A ``ConfigsService`` for settings that the caller may read or change."""

    def __init__(
        self, inner: ConfigsService, authorizer: Authorizer, cluster: ClusterService
    ) -> None:
        """``cluster`` does not apply the caller's rights."""
        self._inner = inner
        self._cluster = cluster
        self._authorizer = authorizer

    def describe_configs(
        self, resources: Sequence[tuple[ConfigResource, Sequence[str]]]
    ) -> list[Result[Sequence[DescribedConfig]]]:
        refusals = self._refusals(Operation.DESCRIBE_CONFIGS, resources)
        return merged(refusals, self._inner.describe_configs(allowed(refusals, resources)))

    def describe_new_topic(self, configs: Mapping[str, str]) -> Sequence[DescribedConfig]:
        return self._inner.describe_new_topic(configs)

    async def alter_configs(
        self,
        resources: Sequence[tuple[ConfigResource, Sequence[ConfigChange]]],
        *,
        validate_only: bool,
        replaces: bool = False,
    ) -> list[Result[None]]:
        refusals = [
            refusal or self._dead_letter_refusal(*resource)
            for refusal, resource in zip(
                self._refusals(Operation.ALTER_CONFIGS, resources), resources, strict=True
            )
        ]
        altered = await self._inner.alter_configs(
            [self._with_authors(*resource) for resource in allowed(refusals, resources)],
            validate_only=validate_only,
            replaces=replaces,
        )
        return merged(refusals, altered)

    def _dead_letter_refusal(
        self, resource: ConfigResource, changes: Sequence[ConfigChange]
    ) -> OttlaError | None:
        if resource.type is not ConfigResourceType.GROUP:
            return None
        refusal = settings_refusal(self._authorizer, self._cluster.image, resource.name, changes)
        return refusal or _retention_refusal(self._authorizer, resource.name, changes)

    def _with_authors(
        self, resource: ConfigResource, changes: Sequence[ConfigChange]
    ) -> tuple[ConfigResource, Sequence[ConfigChange]]:
        if resource.type is not ConfigResourceType.GROUP:
            return resource, changes
        return resource, with_authors(self._authorizer, changes)

    def _refusals[V](
        self, operation: Operation, resources: Sequence[tuple[ConfigResource, Sequence[V]]]
    ) -> list[OttlaError | None]:
        return [
            self._authorizer.refusal(operation, _resource_of(resource)) for resource, _ in resources
        ]


def _retention_refusal(
    authorizer: Authorizer, group: str, changes: Sequence[ConfigChange]
) -> OttlaError | None:
    """A group that keeps unfinished records overrides the retention of their topics."""
    topics: list[str] = []
    for change in changes:
        if change.key == KEEP_UNFINISHED and change.value.strip().lower() not in {"", "false"}:
            topics.append(group)
        elif change.key == HELD_TOPICS:
            topics += filter(None, map(str.strip, change.value.split(",")))
    refusals = (
        authorizer.refusal_of_topic(Operation.ALTER_CONFIGS, topic)
        for topic in topics
        if not may_create(authorizer, topic)
    )
    return next(filter(None, refusals), None)


def _resource_of(config: ConfigResource) -> Resource:
    if config.type is ConfigResourceType.BROKER:
        return CLUSTER
    is_topic = config.type is ConfigResourceType.TOPIC
    return Resource(ResourceType.TOPIC if is_topic else ResourceType.GROUP, config.name)


class _Visible(Mapping[str, TopicImage]):
    """The topics that a caller may see, of all that there are."""

    def __init__(
        self, topics: Mapping[str, TopicImage], caller: Caller, rules: AccessRules
    ) -> None:
        self._topics = topics
        self._caller = caller
        self._rules = rules

    def sees(self, name: str) -> bool:
        """Whether the caller may see the topic of that name."""
        return self._rules.allows(
            *self._caller, Operation.DESCRIBE, Resource(ResourceType.TOPIC, name)
        )

    def __getitem__(self, name: str) -> TopicImage:
        if not self.sees(name):
            raise KeyError(name)
        return self._topics[name]

    def __iter__(self) -> Iterator[str]:
        return filter(self.sees, self._topics)

    def __len__(self) -> int:
        return sum(1 for _ in self)


class _FindTopics[V](Protocol):
    async def __call__(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[V]]]: ...


def _new_views() -> Cache[Caller, ClusterImage]:
    return Cache(SMALL_CACHE_BYTES_MAX, weigh=lambda caller, _: entry_bytes(caller) + _VIEW_BYTES)


class AuthorizedClusterService:
    """A ``ClusterService`` that shows the topics that the caller may see, and creates others."""

    def __init__(
        self, inner: ClusterService, authorizer: Authorizer, *, auto_create_topics: bool = False
    ) -> None:
        """``auto_create_topics`` is the setting ``auto.create.topics.enable``."""
        self._auto_create_topics = auto_create_topics
        self._inner = inner
        self._authorizer = authorizer
        self._views: Cache[Caller, ClusterImage] = _new_views()
        self._of: tuple[ClusterImage, AccessRules] | None = None

    @property
    def image(self) -> ClusterImage:
        """The cluster with the topics that the caller may describe.

        ``topic_names`` has all ids, so that a request by id meets the same rules as one by name.
        A response may have a name from there only if it is in ``topics`` too.
        """
        return self._seen_by_caller(self._inner.image)

    @property
    def topic_names(self) -> Mapping[TopicId, str]:
        return self._inner.topic_names

    async def metadata(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicDescription]]]:
        if not names:
            found = await self._inner.metadata((), allow_auto_creation=False)
            return visible(self._authorizer, (), found)
        # A topic that may not be created stays unknown here: ottla.client waits for such a topic
        # to appear, and takes a rejection as final.
        return await self._find(self._inner.metadata, names, creates=allow_auto_creation)

    def just_fenced(self) -> Sequence[BrokerImage]:
        return self._inner.just_fenced()

    async def find_topics(
        self, names: Sequence[str], *, allow_auto_creation: bool
    ) -> list[tuple[str, Result[TopicImage]]]:
        found = await self._find(self._inner.find_topics, names, creates=allow_auto_creation)
        if not (allow_auto_creation and self._auto_create_topics):
            return found
        return [(name, self._why_not_created(name, result) or result) for name, result in found]

    def _why_not_created(self, name: str, result: Result[TopicImage]) -> OttlaError | None:
        if isinstance(result, TopicImage | TopicAuthorizationError) or name in INTERNAL_TOPICS:
            return None
        if may_create(self._authorizer, name):
            return None
        return self._authorizer.refusal_of_topic(Operation.CREATE, name)

    async def watch(self, names: Sequence[str]) -> AsyncGenerator[MetadataChange]:
        async for change in self._inner.watch(names):
            yield MetadataChange(
                image=self._seen_by_caller(change.image),
                topics=visible(self._authorizer, names, change.topics),
                deleted_topics=[
                    name
                    for name in change.deleted_topics
                    if self._authorizer.allows_topic(Operation.DESCRIBE, name)
                ],
            )

    def offline_partitions(self) -> int:
        return self._inner.offline_partitions()

    async def describe_broker(
        self, *, with_partitions: bool = True, only: Collection[TopicPartition] | None = None
    ) -> BrokerDescription:
        self._authorizer.check(Operation.DESCRIBE, CLUSTER)
        broker = await self._inner.describe_broker(with_partitions=with_partitions, only=only)
        if self._authorizer.allows(Operation.ALTER, CLUSTER):
            return broker
        return replace(
            broker,
            load=broker.load and replace(broker.load, clients=()),
            producers=broker.producers and replace(broker.producers, creators=()),
        )

    def log_events(self) -> Sequence[str]:
        self._authorizer.check(Operation.ALTER, CLUSTER)  # they name all topics and groups
        return self._inner.log_events()

    def recent_changes(self) -> Sequence[RecentChange]:
        seen = (self._seen_of(change) for change in self._inner.recent_changes())
        return [change for change in seen if change is not None]

    def _seen_of(self, change: RecentChange) -> RecentChange | None:
        """Return a change as far as the caller may see it."""
        if change.kind is ChangeKind.BROKER_CONFIG:
            may = self._authorizer.allows(Operation.DESCRIBE_CONFIGS, CLUSTER)
            return change if may else None
        if not change.topics:
            return change  # every client knows the brokers
        is_config = change.kind is ChangeKind.TOPIC_CONFIG
        operation = Operation.DESCRIBE_CONFIGS if is_config else Operation.DESCRIBE
        topics = tuple(
            each for each in change.topics if self._authorizer.allows_topic(operation, each[0])
        )
        if not topics:
            return None
        sees_all = self._authorizer.allows(Operation.DESCRIBE, CLUSTER)
        return replace(change, topics=topics, more_topics=change.more_topics if sees_all else 0)

    async def _find[V](
        self, find: _FindTopics[V], names: Sequence[str], *, creates: bool
    ) -> list[tuple[str, Result[V]]]:
        """Look up the topics that the caller may see; each is created if it may create that one."""
        refusals = [self._authorizer.refusal_of_topic(Operation.DESCRIBE, name) for name in names]
        parts: dict[bool, list[str]] = {}
        for name in allowed(refusals, names):
            parts.setdefault(creates and may_create(self._authorizer, name), []).append(name)
        found: dict[str, Result[V]] = {}
        for may, part in parts.items():
            found.update(await find(part, allow_auto_creation=may))
        return [
            (name, refusal or found[name]) for name, refusal in zip(names, refusals, strict=True)
        ]

    def _seen_by_caller(self, image: ClusterImage) -> ClusterImage:
        """Return the image as the caller may see it; kept, because every request looks at it."""
        rules = self._authorizer.rules
        if self._of is None or self._of[0] is not image or self._of[1] is not rules:
            self._of = image, rules
            self._views = _new_views()
        caller = CALLER.get()
        view = self._views.get(caller)
        if view is None:
            view = replace(image, topics=_Visible(image.topics, caller, rules))
            self._views.put(caller, view)
        return view


class AuthorizedAdministrationService:
    """An ``AdministrationService`` for callers that may see or alter the cluster."""

    def __init__(self, inner: AdministrationService, authorizer: Authorizer) -> None:
        self._inner = inner
        self._authorizer = authorizer

    def _check(self, operation: Operation) -> AdministrationService:
        self._authorizer.check(operation, CLUSTER)
        return self._inner

    async def submit[V](self, request: TypedRequest[V]) -> V:
        return await self._check(operation_of(request)).submit(request)

    def describe_quorum(self) -> DescribedQuorum:
        return self._check(Operation.DESCRIBE).describe_quorum()

    async def reassign(
        self, partitions: Sequence[Reassignment], *, keeps_replication_factor: bool = False
    ) -> list[tuple[TopicPartition, Result[None]]]:
        return await self._check(Operation.ALTER).reassign(
            partitions, keeps_replication_factor=keeps_replication_factor
        )

    async def plan_rebalancing(self, draining: Collection[BrokerId]) -> list[PlannedMove]:
        return await self._check(Operation.DESCRIBE).plan_rebalancing(draining)

    async def elect_leaders(
        self,
        partitions: Sequence[TopicPartition],
        *,
        unclean: bool,
        leader: BrokerId | None = None,
    ) -> list[tuple[TopicPartition, Result[None]]]:
        return await self._check(Operation.ALTER).elect_leaders(
            partitions, unclean=unclean, leader=leader
        )

    async def add_voter(self, broker_id: BrokerId) -> Sequence[BrokerId]:
        return await self._check(Operation.ALTER).add_voter(broker_id)

    async def remove_voter(self, broker_id: BrokerId) -> Sequence[BrokerId]:
        return await self._check(Operation.ALTER).remove_voter(broker_id)

    async def alter_client_quotas(
        self, entities: Sequence[QuotaChanges], *, validate_only: bool
    ) -> list[Result[None]]:
        return await self._check(Operation.ALTER_CONFIGS).alter_client_quotas(
            entities, validate_only=validate_only
        )
