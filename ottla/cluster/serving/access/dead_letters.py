"""Keeps dead letters from lending one user the rights of another.

**Writing.** An operator resends a letter to the topic that its headers name. So a client may put
such a letter into a dead-letter topic only if it may write to that topic itself. Stored letters
need no mark, and stay resendable through upgrades and restores.

**Reading.** Brokers copy a group's failed records to the topic that the group's settings name. So
the user who made these settings must be allowed to read the source. A group may begin to read a
topic at any time, so that user is stored with the setting, and checked before each write.
"""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ottla.cluster.api.access import CALLER, Caller
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.common.record.batch import RecordBatch, crc_matches
from ottla.common.record.builder import Headers
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import rejecting_undecodable
from ottla.common.runtime.memory import decompression_slots
from ottla.common.security.access import AccessRules
from ottla.model.acls import Operation, Resource, ResourceType
from ottla.model.administration import ConfigChange, ConfigOperation
from ottla.model.dead_letters import (
    AUTHOR_KEYS,
    COPY_SETTING,
    TOPIC_PREFIX,
    TOPIC_SETTING,
    resend_target,
)
from ottla.model.errors import (
    InvalidConfigError,
    InvalidRecordError,
    OttlaError,
    TopicAuthorizationError,
)
from ottla.model.image import ClusterImage
from ottla.model.limits import TOPIC_NAME_CHARACTERS_MAX

RESEND_TARGETS_MAX: Final = 1_000
"""Different topics that a client's letters for one partition may name; each must be checked."""


def is_guarded(authorizer: Authorizer, topic: str) -> bool:
    """Whether the caller's records for a topic must be checked one by one."""
    return topic.startswith(TOPIC_PREFIX) and not authorizer.is_super_user()


def record_refusal(authorizer: Authorizer, topic: str, headers: Headers) -> OttlaError | None:
    """Return why the caller may not write a record with these headers to ``topic``."""
    if not is_guarded(authorizer, topic) or (target := resend_target(headers)) is None:
        return None
    return _target_refusal(authorizer, target)


async def batches_refusal(
    authorizer: Authorizer, topic: str, batches: Sequence[RecordBatch]
) -> OttlaError | None:
    """Like :func:`record_refusal`, for all records of some batches."""
    if not is_guarded(authorizer, topic):
        return None
    try:
        targets = await asyncio.to_thread(_targets_of, batches)
    except OttlaError as error:
        return error.with_traceback(None)
    return next(filter(None, (_target_refusal(authorizer, each) for each in targets)), None)


def _targets_of(batches: Sequence[RecordBatch]) -> set[str]:
    targets: set[str] = set()
    with decompression_slots(), rejecting_undecodable():
        for batch in filter(crc_matches, batches):  # The others are rejected anyway.
            for record in iterate_records(batch):
                if record.headers and (target := resend_target(record.headers)) is not None:
                    targets.add(target)
                if len(targets) > RESEND_TARGETS_MAX:
                    raise InvalidRecordError(
                        f"the dead letters name more than {RESEND_TARGETS_MAX} topics; send "
                        "smaller batches"
                    )
    return targets


def _target_refusal(authorizer: Authorizer, target: str) -> OttlaError | None:
    refusal = authorizer.refusal_of_topic(Operation.WRITE, target[: TOPIC_NAME_CHARACTERS_MAX + 1])
    if refusal is None:
        return None
    return TopicAuthorizationError(
        f"the record is a dead letter that could be resent to another topic, and {refusal}"
    )


def settings_refusal(
    authorizer: Authorizer, image: ClusterImage, group: str, changes: Sequence[ConfigChange]
) -> OttlaError | None:
    """Return why the caller may not make these changes to a group's dead-letter settings."""
    if forged := next((each.key for each in changes if each.key in AUTHOR_KEYS.values()), None):
        return InvalidConfigError(f"only brokers set {forged}; omit it")
    enabled = dict(_enabled(changes))
    target = enabled.get(TOPIC_SETTING)
    if target and (refusal := authorizer.refusal_of_topic(Operation.WRITE, target)):
        return refusal
    target = target or image.group_configs.get(group, {}).get(TOPIC_SETTING)
    # The topic of a queue is known beforehand, by its name.
    if not (enabled and target and group in image.topics):
        return None
    if _may_copy(authorizer.rules, CALLER.get(), group, source=group, target=target):
        return None
    return TopicAuthorizationError(
        f"the failed records of group {group} would be copied to {target}, and "
        f"{authorizer.refusal_of_topic(Operation.READ, group)}"
    )


def with_authors(authorizer: Authorizer, changes: Sequence[ConfigChange]) -> Sequence[ConfigChange]:
    """Return a group's changes, and those that store who enables its dead letters."""
    if authorizer.is_super_user():
        return changes
    principal, host = CALLER.get()
    authors = (AUTHOR_KEYS[key] for key, _ in _enabled(changes))
    return [*changes, *(ConfigChange(key, f"{host};{principal}") for key in authors)]


def copy_refusal(
    authorizer: Authorizer, configs: Mapping[str, str], group: str, source: str
) -> OttlaError | None:
    """Return why a group with these settings may not write dead letters for ``source``."""
    target = configs.get(TOPIC_SETTING, "")
    if source == group and target == TOPIC_PREFIX + group:
        return None  # The right to read that topic is the right to see the queue's dead letters.
    for setting, key in AUTHOR_KEYS.items():
        host, _, principal = configs.get(key, "").partition(";")
        author = Caller(principal, host)
        if principal and not _may_copy(
            authorizer.rules, author, group, source=source, target=target
        ):
            return TopicAuthorizationError(
                f"{principal}, who set {setting} for group {group}, may not read the topic "
                f"{source}; allow that, or set it again as a user who may"
            )
    return None


def _enabled(changes: Sequence[ConfigChange]) -> Iterator[tuple[str, str]]:
    """Yield the settings that make brokers write or copy dead letters, with their values."""
    for change in changes:
        if change.operation is not ConfigOperation.DELETE and (value := change.value.strip()):
            is_copy = change.key == COPY_SETTING and value.lower() != "false"
            if is_copy or change.key == TOPIC_SETTING:
                yield change.key, value


def _may_copy(rules: AccessRules, author: Caller, group: str, *, source: str, target: str) -> bool:
    """A user who only sets up a queue may read neither its records nor its dead letters."""

    def may_read(topic: str) -> bool:
        return rules.allows(*author, Operation.READ, Resource(ResourceType.TOPIC, topic))

    return may_read(source) or (target == TOPIC_PREFIX + group and not may_read(target))
