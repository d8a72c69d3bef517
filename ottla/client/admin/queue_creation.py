"""Creates a queue: a topic, the settings of a share group, and a dead-letter topic.

No request creates all three, so each step checks whether it is needed. The group's settings are
written in one atomic change, after the dead-letter topic exists, and only while the group lacks
one of :data:`QUEUE_MARKERS`. So a call that follows an interrupted or concurrent one completes the
queue, and a later call changes nothing, whatever an operator has set since.

The topic comes last: a broker that knows the topic then also knows that the group starts at its
first record.
"""

import asyncio
import logging
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Final

from ottla.client.addresses import Address
from ottla.client.admin.queue_retention import retention_warning
from ottla.client.admin.session import AdminSession, session_of
from ottla.client.admin.share_groups import ShareGroupAdmin
from ottla.client.admin.values import NewTopic
from ottla.client.backoff import Retries
from ottla.client.rpc import call
from ottla.common.grpc.mapping import value_of
from ottla.model.administration import (
    ConfigChange,
    ConfigEntry,
    ConfigOperation,
    ConfigResource,
    own_values,
)
from ottla.model.errors import (
    ClusterAuthorizationError,
    GroupAuthorizationError,
    GroupIdNotFoundError,
    InvalidConfigError,
    InvalidRequestError,
    InvalidTopicError,
    OttlaError,
    RequestTimedOutError,
    TopicAlreadyExistsError,
    TopicAuthorizationError,
    UnknownTopicOrPartitionError,
)
from ottla.model.limits import TOPIC_NAME_CHARACTERS_MAX
from ottla.model.queues import COPY_RECORD as COPY_RECORD  # noqa: PLC0414
from ottla.model.queues import (
    DEAD_LETTER_DEFAULTS,
    GROUP_DEFAULTS,
    HELD_TOPICS,
    KEEP_UNFINISHED,
    hold_denied,
    lacks_hold,
)
from ottla.model.queues import DEAD_LETTER_PREFIX as DEAD_LETTER_PREFIX  # noqa: PLC0414
from ottla.model.queues import DEAD_LETTER_TOPIC as DEAD_LETTER_TOPIC  # noqa: PLC0414
from ottla.model.queues import QUEUE_MARKERS as QUEUE_MARKERS  # noqa: PLC0414
from ottla.model.topic_names import check_topic_name
from ottla.v1 import configs_pb2

_log = logging.getLogger("ottla.client.worker.creation")

DENIED: Final = (ClusterAuthorizationError, GroupAuthorizationError, TopicAuthorizationError)

RESOLVED_SUFFIX: Final = ".resolved"
"""Follows the name of a dead-letter topic in the name of the topic that records which of its
letters were resent or discarded."""

QUEUE_NAME_CHARACTERS_MAX: Final = TOPIC_NAME_CHARACTERS_MAX - len(
    DEAD_LETTER_PREFIX + RESOLVED_SUFFIX
)

_POLL_INTERVAL_MS: Final = 20
_BROKER_TIMEOUT_MS: Final = 3_000
"""A broker that takes longer is unavailable, and must not keep a worker from starting."""


def is_group_setting(key: str) -> bool:
    """Return whether a setting of a queue belongs to its group, and not to its topic."""
    return key.startswith("share.") or key in (DEAD_LETTER_TOPIC, COPY_RECORD)


async def own_configs(admin: ShareGroupAdmin, resource: ConfigResource) -> dict[str, str]:
    """Return the settings that are set for this group or topic itself."""
    return own_values((await admin.describe_configs([resource]))[resource])


async def create_queue(admin: ShareGroupAdmin, wanted: NewTopic) -> bool:
    """See :meth:`ottla.client.Admin.create_queue`."""
    name = wanted.name
    _check_name(name)
    group = ConfigResource.group(name)
    given = {key: str(value) for key, value in wanted.configs.items()}
    of_group = {key: value for key, value in given.items() if is_group_setting(key)}
    topic = replace(wanted, configs={key: given[key] for key in given if key not in of_group})

    present = await own_configs(admin, group)
    is_new = not present.keys() >= QUEUE_MARKERS
    has_topic = await topic_exists(admin, name)
    settings = present
    if is_new:
        settings = await _checked_settings(
            admin, name, {KEEP_UNFINISHED: "true"} | of_group | present
        )
    if not has_topic:
        await _create(admin, topic, validate_only=True)

    changed = await _complete_group(admin, name, settings, wanted.replication_factor, is_new=is_new)
    if not has_topic:
        changed |= await _create(admin, topic)
    await _wait_for_brokers(session_of(admin), name)  # also for the changes of a concurrent call
    keeps_by_default = is_new and KEEP_UNFINISHED not in of_group | present
    if (
        keeps_by_default
        and (has_topic or topic.configs)
        and (text := await retention_warning(admin, name))
    ):
        _log.warning("%s", text)
    return changed


async def create_queue_group(admin: ShareGroupAdmin, name: str, topic: str) -> None:
    """Give a share group that reads another topic the settings and dead letters of a queue."""
    _check_name(name)
    settings = await own_configs(admin, ConfigResource.group(name))
    if is_new := not settings.keys() >= QUEUE_MARKERS:
        settings = await _checked_settings(admin, name, settings)
    await _complete_group(admin, name, settings, 0, is_new=is_new)
    if lacks_hold(name, settings, topic):
        await _hold(admin, name, topic)
    await _wait_for_brokers(session_of(admin), name)


async def _hold(admin: ShareGroupAdmin, name: str, topic: str) -> None:
    change = ConfigChange(HELD_TOPICS, topic, ConfigOperation.APPEND)
    try:
        await admin.alter_configs({ConfigResource.group(name): [change]})
    except DENIED as error:
        raise InvalidConfigError(hold_denied(name, topic, error)) from error
    except InvalidConfigError as error:  # as while a cluster is upgraded
        _log.warning("retention may delete the unfinished jobs of %s in %s: %s", name, topic, error)


async def ensure_queue(
    admin: ShareGroupAdmin, name: str, configs: Mapping[str, str] | None = None
) -> None:
    """Create the missing parts of a queue for a sender.

    Without permission, an existing topic is enough, because a worker checks the rest.
    """
    try:
        await create_queue(admin, NewTopic(name, 0, 0, configs or {}))
    except DENIED as error:
        if not await topic_exists(admin, name):
            raise type(error)(
                f"queue {name} does not exist, and this client may not create it ({error}); "
                "ask an administrator to create the queue"
            ) from error


async def _checked_settings(
    admin: ShareGroupAdmin, name: str, chosen: Mapping[str, str]
) -> dict[str, str]:
    """Return the settings of a new queue's group; raise if the group cannot have them."""
    settings = {**GROUP_DEFAULTS, DEAD_LETTER_TOPIC: DEAD_LETTER_PREFIX + name, **chosen}
    await _check_group_type(admin, name)
    await _set_missing(admin, ConfigResource.group(name), settings, validate_only=True)
    return settings


async def _complete_group(
    admin: ShareGroupAdmin,
    name: str,
    settings: Mapping[str, str],
    replication_factor: int,
    *,
    is_new: bool,
) -> bool:
    """Create the dead-letter topic, then set the settings; return whether anything was missing."""
    changed = is_new
    if dead_letters := settings.get(DEAD_LETTER_TOPIC):
        letters = NewTopic(dead_letters, 1, replication_factor, DEAD_LETTER_DEFAULTS)
        changed |= await _create_dead_letter_topic(admin, letters, is_new=is_new)
    if is_new:
        await _set_missing(admin, ConfigResource.group(name), settings)
    return changed


def _check_name(name: str) -> None:
    check_topic_name(name)
    if name.endswith(RESOLVED_SUFFIX):
        raise InvalidTopicError(
            f"queue name {name!r} ends with {RESOLVED_SUFFIX!r}, which is reserved; choose another"
        )
    if len(name) > QUEUE_NAME_CHARACTERS_MAX:
        raise InvalidTopicError(
            f"the queue name has {len(name)} characters; use at most {QUEUE_NAME_CHARACTERS_MAX}"
        )


async def _check_group_type(admin: ShareGroupAdmin, name: str) -> None:
    gaps: list[OttlaError] = []
    types = {
        each.group_id: each.type for each in await admin.list_groups(on_incomplete=gaps.append)
    }
    if gaps:  # Only this group's coordinator is needed.
        with suppress(GroupIdNotFoundError, GroupAuthorizationError):
            types[name] = (await admin.describe_group(name)).type
    if types.get(name, "share") != "share":
        raise InvalidRequestError(
            f"queue {name} needs a share group of that name, but {name} is a consumer group; "
            "choose another name, or delete that group"
        )


async def topic_exists(admin: ShareGroupAdmin, topic: str) -> bool:
    """Return whether a topic exists."""
    try:
        await admin.describe_topics([topic])
    except UnknownTopicOrPartitionError:
        return False
    return True


async def _create(admin: ShareGroupAdmin, topic: NewTopic, *, validate_only: bool = False) -> bool:
    try:
        await admin.create_topics([topic], validate_only=validate_only)
    except TopicAlreadyExistsError:
        return False
    return True


async def _create_dead_letter_topic(
    admin: ShareGroupAdmin, topic: NewTopic, *, is_new: bool
) -> bool:
    try:
        exists = await topic_exists(admin, topic.name)
    except TopicAuthorizationError:
        if is_new:
            raise
        return False  # a worker needs no access to the dead letters
    if not exists:
        return await _create(admin, topic)
    if is_new:
        await _complete_dead_letter_topic(admin, topic)
    return False


async def _complete_dead_letter_topic(admin: ShareGroupAdmin, topic: NewTopic) -> None:
    """A client may have created it automatically, without its settings.

    If they cannot be read, a concurrent or interrupted call is assumed to have set them. If that is
    wrong, letters wait, and the queue's description says why.
    """
    resource = ConfigResource.topic(topic.name)
    try:
        changes = await _missing(admin, resource, topic.configs)
    except UnknownTopicOrPartitionError, TopicAuthorizationError:
        return
    if changes:
        await admin.alter_configs({resource: changes})


async def _missing(
    admin: ShareGroupAdmin, resource: ConfigResource, settings: Mapping[str, str]
) -> list[ConfigChange]:
    present = await own_configs(admin, resource)
    return [ConfigChange(key, value) for key, value in settings.items() if key not in present]


async def _set_missing(
    admin: ShareGroupAdmin,
    resource: ConfigResource,
    settings: Mapping[str, str],
    *,
    validate_only: bool = False,
) -> None:
    if changes := await _missing(admin, resource, settings):
        await admin.alter_configs({resource: changes}, validate_only=validate_only)


async def _wait_for_brokers(session: AdminSession, name: str) -> None:
    """Wait until the reachable brokers have the settings; a leader without them skips records."""
    timeout_ms = session.settings.request_timeout_ms
    retries = Retries.polling(session.connections, timeout_ms, interval_ms=_POLL_INTERVAL_MS)
    addresses = list(session.metadata.snapshot.brokers.values())
    while any(await asyncio.gather(*(_lacks_settings(session, each, name) for each in addresses))):
        if not await retries.wait():
            raise RequestTimedOutError(
                f"queue {name} exists, but some brokers do not have its settings yet; check that "
                "all brokers are connected to the controller"
            )


async def _lacks_settings(session: AdminSession, address: Address, name: str) -> bool:
    resource = configs_pb2.DescribeConfigsRequest.Resource(
        resource=configs_pb2.ConfigResource(type="GROUP", name=name), keys=[COPY_RECORD]
    )
    try:
        response = await call(
            session.connections.to(address).configs.DescribeConfigs,
            configs_pb2.DescribeConfigsRequest(resources=[resource]),
            address=address,
            timeout_ms=_BROKER_TIMEOUT_MS,
        )
    except OttlaError:
        return False
    return not own_values(value_of(ConfigEntry, each) for each in response.resources[0].entries)
