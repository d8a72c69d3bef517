"""Authorizes one broker's requests with the ACLs in its metadata, and logs the decisions.

The broker's log has every change that a caller was allowed to make, and every denial. Because
denied clients retry, a denial is logged once per caller, operation and resource, and again after
ten minutes or a change of the ACLs.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.common.runtime.cache import Memo
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import DIAGNOSTICS_SILENCE_MS, Event, Severity, emit
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.security.access import AccessRules, is_reserved
from ottla.model.acl_set import AclSet
from ottla.model.acls import CLUSTER, Operation, Resource, ResourceType, word
from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    OttlaError,
    Result,
    TopicAuthorizationError,
    TransactionalIdAuthorizationError,
)
from ottla.model.ids import TopicPartition
from ottla.model.limits import SMALL_CACHE_BYTES_MAX, TOPIC_NAME_CHARACTERS_MAX

ERRORS: Final[Mapping[ResourceType, type[OttlaError]]] = {
    ResourceType.TOPIC: TopicAuthorizationError,
    ResourceType.GROUP: GroupAuthorizationError,
    ResourceType.CLUSTER: ClusterAuthorizationError,
    ResourceType.TRANSACTIONAL_ID: TransactionalIdAuthorizationError,
}


CHANGE_ALLOWED: Final = Event("access.change_allowed", Severity.INFO)
"""A caller was allowed to change something, whatever came of it."""

REFUSED: Final = Event("access.denied", Severity.INFO)
"""A caller may not do what it wanted."""

_CHANGES: Final = frozenset(
    {Operation.CREATE, Operation.DELETE, Operation.ALTER, Operation.ALTER_CONFIGS}
)


class CallerAccess(NamedTuple):
    """One caller's rights under one set of rules, for decisions made after its request."""

    rules: AccessRules
    caller: Caller

    def may_describe(self, topic: str) -> bool:
        """Return whether the caller may describe a topic."""
        resource = Resource(ResourceType.TOPIC, topic)
        return self.rules.allows(*self.caller, Operation.DESCRIBE, resource)


class Authorizer:
    """Asked before anything is done for a client."""

    def __init__(
        self,
        metadata: MetadataCache,
        *,
        super_users: Collection[str],
        allow_without_rule: bool,
        clock: Clock | None = None,
    ) -> None:
        """``super_users`` are principals; ``allow_without_rule`` opens resources without rules."""
        self._metadata = metadata
        self._super_users = super_users
        self._allow_without_rule = allow_without_rule
        self._acls: AclSet | None = None
        self._rules = AccessRules()
        self._clock = clock or SystemClock()
        self._logged_ms: Memo[int, int] = Memo(SMALL_CACHE_BYTES_MAX)
        """When each denial was logged, by its hash: a denied client chooses the names."""
        self._writers: Memo[tuple[Caller, str], None] = Memo(memory_budget().cache_bytes)
        """Who may write to which topic, as far as that was asked."""

    @property
    def rules(self) -> AccessRules:
        """The rules that hold now."""
        acls = self._metadata.image.acls
        if acls is not self._acls:
            self._acls = acls
            self._rules = AccessRules(
                acls, super_users=self._super_users, allow_without_rule=self._allow_without_rule
            )
            self._logged_ms.clear()
            self._writers.clear()
        return self._rules

    def allows(self, operation: Operation, resource: Resource) -> bool:
        """Whether the caller may do it."""
        principal, host = CALLER.get()
        return self.rules.allows(principal, host, operation, resource)

    def is_super_user(self) -> bool:
        """Whether the caller is subject to no rule."""
        return CALLER.get().principal in self._super_users

    def allows_topic(self, operation: Operation, topic: str) -> bool:
        """Whether the caller may do it with a topic."""
        return self.allows(operation, Resource(ResourceType.TOPIC, topic))

    def may_write(self, topic: str) -> bool:
        """Whether the caller may write to a topic; the quickest answer, for every produce."""
        rules = self.rules
        asked = CALLER.get(), topic
        if asked in self._writers:
            return True
        if not rules.allows(*asked[0], Operation.WRITE, Resource(ResourceType.TOPIC, topic)):
            return False
        if len(topic) <= TOPIC_NAME_CHARACTERS_MAX:
            self._writers.put(asked, None)
        return True

    def refusal(self, operation: Operation, resource: Resource) -> OttlaError | None:
        """Return why the caller may not do it; ``None``: it may."""
        if self.allows(operation, resource):
            if operation in _CHANGES:
                record(CHANGE_ALLOWED, operation, resource)
            return None
        self._log_denial(operation, resource)
        if is_reserved(operation, resource):
            return TopicAuthorizationError(
                f"{CALLER.get().principal} may not {word(operation)} the topic {resource.name}, "
                "which holds records for other topics; only super.users may"
            )
        kind = "" if resource.type is ResourceType.CLUSTER else f" {resource.name[:100]}"
        return ERRORS[resource.type](
            f"{CALLER.get().principal} may not {word(operation)} the {word(resource.type)}{kind}; "
            "an administrator can allow it (ottla acl add)"
        )

    def _log_denial(self, operation: Operation, resource: Resource) -> None:
        denial, now_ms = hash((CALLER.get(), operation, resource)), self._clock.now_ms()
        logged_ms = self._logged_ms.get(denial)
        if logged_ms is None or now_ms - logged_ms >= DIAGNOSTICS_SILENCE_MS:
            self._logged_ms.put(denial, now_ms)
            record(REFUSED, operation, resource)

    def refusal_of_topic(self, operation: Operation, topic: str) -> OttlaError | None:
        """Return why the caller may not do it with a topic."""
        return self.refusal(operation, Resource(ResourceType.TOPIC, topic))

    def check(self, operation: Operation, resource: Resource) -> None:
        """Raise the error of :meth:`refusal` if there is one."""
        if (error := self.refusal(operation, resource)) is not None:
            raise error

    def check_writer(self) -> None:
        """Raise for a caller that may write to no topic, unless it has Kafka's older right."""
        if self.refusal(Operation.IDEMPOTENT_WRITE, CLUSTER) is not None:
            raise ERRORS[ResourceType.CLUSTER](
                f"{CALLER.get().principal} may not write to any topic; an administrator can allow "
                "write on the topic (ottla acl grant USER --produce TOPIC)"
            )

    def refusals(
        self, operation: Operation, partitions: Iterable[TopicPartition]
    ) -> list[OttlaError | None]:
        """Return for each partition why the caller may not do it with its topic."""
        return [self.refusal_of_topic(operation, partition.topic) for partition in partitions]

    def operations(self, resource: Resource) -> frozenset[Operation]:
        """Return what the caller may do with a resource."""
        return self.rules.operations(*CALLER.get(), resource)

    def allows_some(self, operation: Operation, resource_type: ResourceType) -> bool:
        """Whether the caller may do it with some resource of a type."""
        return self.rules.allows_some(*CALLER.get(), operation, resource_type)


def record(event: Event, operation: Operation, resource: Resource) -> None:
    """Note in the broker's log what the caller did, or wanted to do."""
    principal, host = CALLER.get()
    emit(
        event,
        principal=principal,
        client=host,
        operation=word(operation),
        resource=f"{word(resource.type)} {resource.name}",
    )


def allowed[Part](refusals: Sequence[OttlaError | None], parts: Sequence[Part]) -> list[Part]:
    """Return the parts of a request that are not refused."""
    return [part for part, refusal in zip(parts, refusals, strict=True) if refusal is None]


def merged[T](
    refusals: Sequence[OttlaError | None], results: Iterable[Result[T]]
) -> list[Result[T]]:
    """Return the results of all parts: the refusals, and in order what was done."""
    done = iter(results)
    return [next(done) if refusal is None else refusal for refusal in refusals]
