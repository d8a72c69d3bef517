"""Checks of brokers' settings: against each other, the cluster's size and the topics'."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import Final

from ottla.common.config.brokers.archive_settings import ARCHIVE_LOCATION
from ottla.common.config.brokers.setting_rules import group_conflicts, topic_conflicts
from ottla.model.administration import ConfigResource, ConfigResourceType
from ottla.model.limits import MIB
from ottla.model.wording import as_size, counted, named
from ottla.tools.health.archive_checks import archives_of
from ottla.tools.health.commands import about
from ottla.tools.health.facts import Facts, number
from ottla.tools.health.finding import Finding, Severity, first_topics
from ottla.tools.health.public_settings import shown

ALIKE: Final = (
    "allow.everyone.if.no.acl.found",
    "auto.create.topics.enable",
    "default.replication.factor",
    "delete.topic.enable",
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.ms",
    "log.write.caching",
    "message.max.bytes",
    "min.insync.replicas",
    "num.partitions",
    "offsets.retention.minutes",
    "super.users",
    "unclean.leader.election.enable",
)
"""Where these differ, the outcome of a request depends on which broker is the leader."""


def check_differences(facts: Facts) -> Iterator[Finding]:
    """Find settings on which brokers should agree, and do not."""
    for key in ALIKE:
        brokers: dict[str, list[int]] = defaultdict(list)
        for broker_id, settings in sorted(facts.broker_settings.items()):
            if key in settings:
                brokers[";".join(sorted(settings[key].split(";")))].append(broker_id)
        if len(brokers) > 1:
            listed = "; ".join(
                f"{shown(key, value) or 'not set'} on broker {named(ids)}"
                for value, ids in brokers.items()
            )
            yield Finding(
                severity=Severity.WARNING,
                check="settings",
                problem=f"The brokers differ in {key}: {listed}.",
                remedy="Set the same value everywhere; otherwise behavior depends on the leader.",
            )


def check_conflicts(facts: Facts) -> Iterator[Finding]:
    """Find topics and groups whose settings conflict with those that they inherit from a broker."""
    archived = {name.topic for name, each in archives_of(facts).items() if each.archived_bytes}

    def conflicts(owner: ConfigResource, inherited: Mapping[str, str]) -> list[str]:
        own = facts.own_settings[owner]
        if owner.type is ConfigResourceType.GROUP:
            return (
                [f"in {owner}, {each}" for each in group_conflicts(own, inherited)] if own else []
            )
        found = topic_conflicts(
            owner.name,
            own,
            inherited,
            has_store=bool(inherited.get(ARCHIVE_LOCATION)),
            has_archived_records=owner.name in archived,
        )
        return [each.message for each in found]

    problems: dict[ConfigResource, str] = {}
    for broker_id, inherited in sorted(facts.broker_settings.items()):
        for owner in facts.own_settings if inherited else ():
            for message in conflicts(owner, inherited):
                problems.setdefault(owner, f"With the defaults of broker {broker_id}, {message}.")
    if problems:
        first, *others = problems
        yield Finding(
            severity=Severity.WARNING,
            check="settings",
            problem=problems[first]
            + (f" Settings also conflict in {named(others)}." if others else ""),
            remedy="Change the setting of the topic or group, or the brokers' default.",
            topics=first_topics(
                each.name for each in problems if each.type is ConfigResourceType.TOPIC
            ),
        )


def check_default_replicas(facts: Facts) -> Iterator[Finding]:
    """Find brokers that would give a new topic more replicas than there are brokers."""
    size = len(facts.cluster.brokers)
    brokers = [
        broker_id
        for broker_id, settings in sorted(facts.broker_settings.items())
        if (number(settings, "default.replication.factor") or 0) > size
    ]
    if brokers:
        yield Finding(
            severity=Severity.WARNING,
            check="settings",
            problem=f"default.replication.factor of broker {named(brokers)} asks for more replicas "
            f"than {counted(size, 'broker')} can hold.",
            remedy=f"Set it to {size} or less, or start more brokers.",
        )


def check_record_sizes(facts: Facts) -> Iterator[Finding]:
    """Find topics that allow batches which no request can carry."""
    limits = [
        (most, broker_id)
        for broker_id, settings in facts.broker_settings.items()
        if (most := number(settings, "socket.request.max.bytes"))
    ]
    if not limits:
        return
    most, broker_id = min(limits)
    topics = [
        name
        for name, settings in facts.topic_settings.items()
        if (number(settings, "max.message.bytes") or 0) > most
    ]
    if topics:
        yield Finding(
            severity=Severity.WARNING,
            check="settings",
            problem=f"max.message.bytes of {named(topics)} allows more than the {as_size(most)} "
            f"that broker {broker_id} accepts from Kafka clients (socket.request.max.bytes).",
            remedy="Raise the broker's limit, or lower the topic's.",
        )


def check_retained_sizes(facts: Facts) -> Iterator[Finding]:
    """Find topics that exceed retention.bytes because of a large segment.bytes."""
    topics = {
        name: kept
        for name, settings in facts.topic_settings.items()
        if "delete" in settings.get("cleanup.policy", "delete")
        and (kept := number(settings, "retention.bytes")) is not None
        and kept >= 0
        and max(kept, MIB) < (number(settings, "segment.bytes") or 0)
    }
    if topics:
        name, kept = next(iter(topics.items()))
        segment_bytes = max(MIB, kept // 4)
        yield Finding(
            severity=Severity.WARNING,
            check="settings",
            problem=f"{counted(len(topics), 'topic')} may keep a whole segment (segment.bytes) of "
            f"each partition, which is more than retention.bytes: {named(list(topics))}.",
            remedy=f"Lower segment.bytes, because retention deletes only closed segments. Topic "
            f"{name} then keeps little more than the newest {as_size(kept)} of each partition.",
            command=about(name, f"ottla topic alter NAME --config segment.bytes={segment_bytes}"),
        )
