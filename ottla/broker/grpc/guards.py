"""Rejects requests that are almost certainly mistakes, but that Kafka's protocol has to accept.

All of Ottla's own clients administer the cluster over gRPC, so each of them meets these guards. A
rule that Kafka's clients can follow too belongs in a service or in the controller instead.

The caller's rights are checked first, so that a guard reveals nothing. ``tests/integration/rules``
has a row for each guard.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.api.services import Services
from ottla.common.config.brokers.setting_rules import MIN_INSYNC, min_insync_problem
from ottla.common.config.topic_settings import RESTORE_INCOMPLETE
from ottla.common.runtime.scheduler import paced
from ottla.controller.indexes import has_password
from ottla.controller.requests import (
    AclResult,
    CreatedTopic,
    CredentialChange,
    NewTopic,
    QuotaChanges,
)
from ottla.model.acls import CLUSTER, EVERY, Acl, Operation, Permission
from ottla.model.administration import (
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    ConfigResourceType,
)
from ottla.model.errors import (
    ClusterAuthorizationError,
    InvalidConfigError,
    InvalidRequestError,
    OttlaError,
    Result,
)
from ottla.model.image import ClusterImage
from ottla.model.shared_map import changed_keys
from ottla.model.unmatchable import (
    lockout_problem,
    new_user_problem,
    quota_problem,
    rule_problem,
    super_user_problem,
    unsupported_rule_problem,
)
from ottla.model.users import ScramCredential, ScramMechanism, UserMechanism

type _Alteration = tuple[ConfigResource, Sequence[ConfigChange]]


class GuardedServices:
    """The methods of the services that have guards."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._access = services.access
        self._indexed: Mapping[UserMechanism, ScramCredential] = {}
        self._users_by_folded_name: dict[str, list[str]] = {}
        """Of the credentials in ``_indexed``, so that no request lists all users."""

    async def create_topics(
        self, topics: Sequence[NewTopic], *, validate_only: bool, timeout_ms: int
    ) -> list[Result[CreatedTopic]]:
        """A restored topic keeps its ``min.insync.replicas``, also in a smaller cluster."""
        create = partial(self._services.topics.create_topics, timeout_ms=timeout_ms)
        if not any(MIN_INSYNC in topic.configs for topic in topics):
            return await create(topics, validate_only=validate_only)
        errors = [
            planned if isinstance(planned, OttlaError) else _new_topic_error(planned)
            for planned in await create(topics, validate_only=True)
        ]
        return await _perform(partial(create, validate_only=validate_only), topics, errors)

    async def alter_configs(
        self, resources: Sequence[_Alteration], *, validate_only: bool
    ) -> list[Result[None]]:
        """``min.insync.replicas`` may not exceed a topic's replicas, or the number of brokers."""
        alter = self._services.configs.alter_configs
        if not any(_new_values(changes).get(MIN_INSYNC) for _, changes in resources):
            return await alter(resources, validate_only=validate_only)
        validated = await alter(resources, validate_only=True)
        image = self._services.cluster.image
        errors = [
            error or _settings_error(image, resource, _new_values(changes))
            for error, (resource, changes) in zip(validated, resources, strict=True)
        ]
        return await _perform(partial(alter, validate_only=validate_only), resources, errors)

    async def create_acls(self, acls: Sequence[Acl], *, force: bool) -> list[Result[AclResult]]:
        """``force`` accepts unlikely names, but no principal or operation that cannot exist."""
        if not self._access.is_enforced:
            return list(await self._access.create_acls(acls))
        users, errors = self._users(Operation.ALTER), []
        async for acl in paced(acls):
            if force:
                problem = unsupported_rule_problem(acl)
            else:
                user = acl.principal.partition(":")[2]
                problem = rule_problem(acl, users.get(user.casefold(), ())) or self._exemption(acl)
            errors.append(_invalid(problem, "the rule cannot match: "))
        return await _perform(self._access.create_acls, acls, errors)

    async def alter_users(self, changes: Sequence[CredentialChange]) -> list[Result[AclResult]]:
        """A new user needs a plausible name, and nobody deletes their own last password."""
        stored = self._access.whole_image(Operation.ALTER).user_credentials
        remaining = {(each.user, each.mechanism): each.credential for each in changes}

        def error_of(change: CredentialChange) -> OttlaError | None:
            keys = [UserMechanism(change.user, each) for each in ScramMechanism]
            if not any(key in stored for key in keys):
                return _invalid(change.credential and new_user_problem(change.user))
            is_removed = not any(remaining.get(key, stored.get(key)) for key in keys)
            is_caller = CALLER.get().principal == f"User:{change.user}"
            return _invalid(lockout_problem(change.user) if is_removed and is_caller else None)

        return await _perform(self._access.alter_users, changes, list(map(error_of, changes)))

    async def alter_quotas(self, wanted: QuotaChanges, *, force: bool) -> None:
        """A quota that cannot match can be removed, but is set only with ``force``."""
        if not force and any(value is not None for value in wanted.changes.values()):
            users = self._users(Operation.ALTER_CONFIGS)
            alike = users.get((wanted.entity.user or "").casefold(), ())
            if error := _invalid(quota_problem(wanted.entity, alike), "the quota cannot match: "):
                raise error
        alter = self._services.administration.alter_client_quotas
        (error,) = await alter([wanted], validate_only=False)
        if error is not None:
            raise error

    def _users(self, operation: Operation) -> Mapping[str, Sequence[str]]:
        """Check a right, and return the users that the caller may list, by case-folded name."""
        credentials = self._access.whole_image(operation).user_credentials
        if Operation.DESCRIBE not in self._access.operations(CLUSTER):
            return {}
        for user in {each.user for each in changed_keys(self._indexed, credentials)}:
            alike = {*self._users_by_folded_name.pop(user.casefold(), ()), user}
            if present := sorted(each for each in alike if has_password(credentials, each)):
                self._users_by_folded_name[user.casefold()] = present
        self._indexed = credentials
        return self._users_by_folded_name

    def _exemption(self, acl: Acl) -> str | None:
        if acl.permission is Permission.DENY:
            with suppress(ClusterAuthorizationError):
                verdict = self._access.test(Caller(acl.principal, EVERY), Operation.ALTER, CLUSTER)
                return None if verdict.acl else super_user_problem(acl.principal, verdict.reason)
        return None


async def _perform[Part, Done](
    perform: Callable[[list[Part]], Awaitable[Sequence[Done]]],
    parts: Sequence[Part],
    errors: Sequence[OttlaError | None],
) -> list[Done | OttlaError]:
    """Perform the parts without an error, and return the outcomes of all parts in order."""
    accepted = [part for part, error in zip(parts, errors, strict=True) if error is None]
    done = iter(await perform(accepted))
    return [error or next(done) for error in errors]


def _invalid(problem: str | None, failure: str = "") -> OttlaError | None:
    return InvalidRequestError(failure + problem) if problem else None


def _new_values(changes: Sequence[ConfigChange]) -> dict[str, str | None]:
    return {each.key: each.value for each in changes if each.operation is ConfigOperation.SET}


def _new_topic_error(planned: CreatedTopic) -> OttlaError | None:
    if RESTORE_INCOMPLETE.key in planned.configs:
        return None
    owner = f"topic {planned.name}"
    problem = min_insync_problem(planned.configs, planned.replication_factor, owner)
    return InvalidConfigError(problem) if problem else None


def _settings_error(
    image: ClusterImage, resource: ConfigResource, values: Mapping[str, str | None]
) -> OttlaError | None:
    problem = None
    if resource.type is ConfigResourceType.BROKER:
        problem = min_insync_problem(values, len(image.brokers), "the cluster", "broker")
    elif topic := image.topics.get(resource.name):
        count = max(len(each.replicas) - len(each.removing_replicas) for each in topic.partitions)
        problem = min_insync_problem(values, count, str(resource))
    return InvalidConfigError(problem) if problem else None
