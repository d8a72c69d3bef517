"""The stakes of changing the settings of a topic, of one broker, of all brokers, or of a group."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from ottla.client.admin.admin import Admin
from ottla.client.admin.listed_configs import BROKERS_AT_ONCE, configs_of_brokers, configs_or_errors
from ottla.client.admin.values import TopicDescription
from ottla.common.config.brokers.broker_setting import Section
from ottla.common.config.brokers.resume_settings import RESUME_ROW
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.effective_settings import Settings
from ottla.common.config.topic_settings import INERT_SETTINGS, TOPIC_SETTINGS, canonical_value
from ottla.common.runtime.bounded_map import for_each
from ottla.model.administration import (
    ConfigChange,
    ConfigEntry,
    ConfigOperation,
    ConfigResource,
    ConfigResourceType,
    ConfigSource,
    own_source,
    own_values,
)
from ottla.model.errors import (
    InvalidConfigError,
    OttlaError,
    UnsupportedVersionError,
)
from ottla.model.topic_names import INTERNAL_TOPICS
from ottla.model.wording import named
from ottla.tools.stakes import group_settings
from ottla.tools.stakes.stoppages import of_stoppages
from ottla.tools.stakes.topic_records import stakes_of
from ottla.tools.stakes.topic_risks import KEYS, Risk, risks_of

type Values = Mapping[str, str | None]
"""New values by key; ``None`` removes a setting."""


_DEFAULT_OF: Final = {key: TOPIC_SETTINGS[key].synonym for key in KEYS if key in TOPIC_SETTINGS}
_BROKER_KEYS: Final = (*_DEFAULT_OF.values(), RESUME_ROW.key)
_KINDS_OF_TOPICS: Final[Sequence[Mapping[str, str]]] = (
    {"cleanup.policy": "compact,delete", "remote.storage.enable": "false"},
    {"retention.ms": "0"},
)
"""The own settings of topics. A default that affects none of these affects no topic."""


def changes_of(values: Values) -> list[ConfigChange]:
    """Return the argument of ``alter_configs`` for one resource."""
    return [
        ConfigChange(key, operation=ConfigOperation.DELETE)
        if value is None
        else ConfigChange(key, value)
        for key, value in values.items()
    ]


def is_inert(key: str) -> bool:
    """Return whether a setting of brokers or topics is Kafka's, and has no effect in Ottla."""
    return key in INERT_SETTINGS or (key in SETTINGS and SETTINGS[key].section is Section.INERT)


async def of_settings(admin: Admin, resource: ConfigResource, values: Values) -> list[str]:
    """Validate a change, and return its stakes. Raises the errors of ``alter_configs``."""
    await admin.alter_configs({resource: changes_of(values)}, validate_only=True)
    try:
        if resource.type is ConfigResourceType.GROUP:
            return await group_settings.of_group(admin, resource.name, values)
        of_resource = _of_topic if resource.type is ConfigResourceType.TOPIC else _of_brokers
        return await of_stoppages(admin, values) + await of_resource(admin, resource, values)
    except InvalidConfigError:
        raise
    except OttlaError as error:
        return [f"cannot check whether this change deletes records or ends a guarantee: {error}"]


def _replicas(topic: TopicDescription) -> int:
    return max(len(each.replicas) - len(each.removing_replicas) for each in topic.partitions)


def _fallback(entry: ConfigEntry) -> str:
    if entry.fallback_value is None:
        raise UnsupportedVersionError(
            f"a broker of an older version does not report what {entry.key} reverts to"
        )
    return entry.fallback_value


async def _of_topic(admin: Admin, resource: ConfigResource, values: Values) -> list[str]:
    if values.keys().isdisjoint(KEYS):
        return []
    (topic,) = await admin.describe_topics([resource.name])
    entries = (await admin.describe_configs([resource], keys=KEYS))[resource]
    own = own_values(entries)
    defaults = {
        _DEFAULT_OF[each.key]: _fallback(each) if each.key in own else each.value
        for each in entries
        if each.key in _DEFAULT_OF and (each.key not in own or values.get(each.key, "") is None)
    }
    changed = {
        key: canonical_value(key, value)
        for key, value in {**own, **values}.items()
        if value is not None
    }
    risks = risks_of(
        Settings(own, defaults), Settings(changed, defaults), replicas=_replicas(topic)
    )
    return await stakes_of(admin, {each: [topic] for each in risks})


async def _of_brokers(admin: Admin, resource: ConfigResource, values: Values) -> list[str]:
    if values.keys().isdisjoint(_BROKER_KEYS):
        return []
    brokers = (await admin.describe_cluster()).brokers
    ids = [int(resource.name)] if resource.name else [each.broker_id for each in brokers]
    found = await _settings_of(admin, ids)
    # A broker that is down is taken to be like another one. Its topics may have no other replica.
    defaults = {
        broker_id: (
            {each.key: each.value for each in entries},
            {each.key: _new_default(each, resource, values) for each in entries},
        )
        for broker_id, entries in (dict.fromkeys(ids, found[min(found)]) | found).items()
    }
    stakes = await _of_defaults(admin, defaults, responding=found)
    if ("true", "false") in {(a[RESUME_ROW.key], b[RESUME_ROW.key]) for a, b in defaults.values()}:
        stakes += await group_settings.of_not_resuming(admin)
    return stakes


async def _settings_of(admin: Admin, brokers: Sequence[int]) -> dict[int, list[ConfigEntry]]:
    """Return the settings of the brokers that respond; raises if none does."""
    results = await configs_of_brokers(admin, brokers, keys=_BROKER_KEYS)
    if found := {at: each for at, each in results.items() if not isinstance(each, OttlaError)}:
        return found
    raise next(each for each in results.values() if isinstance(each, OttlaError))


def _new_default(entry: ConfigEntry, changed: ConfigResource, values: Values) -> str:
    """Return a broker's value after a change of its own settings, or of those of all brokers."""
    is_overridden = not changed.name and entry.source is ConfigSource.DYNAMIC_BROKER_CONFIG
    if entry.key not in values or is_overridden:
        return entry.value
    if (value := values[entry.key]) is not None:
        return SETTINGS[entry.key].canonical(value)
    return _fallback(entry) if entry.source is own_source(changed) else entry.value


async def _hidden_topics(admin: Admin, brokers: Iterable[int], visible: set[str]) -> list[str]:
    """Return the topics with records on these brokers that the user may not describe."""
    names = {
        each.topic_partition.topic
        for broker in await for_each(brokers, admin.describe_broker, at_once=BROKERS_AT_ONCE)
        for directory in broker.log_directories
        for each in directory.partitions
        if each.high_watermark > each.log_start_offset
    }
    return sorted(names - visible - INTERNAL_TOPICS)


async def _of_defaults(
    admin: Admin, defaults: Mapping[int, Sequence[Mapping[str, str]]], *, responding: Iterable[int]
) -> list[str]:
    """``defaults`` has each broker's values before and after."""
    if not any(
        risks_of(Settings(own, before), Settings(own, after), replicas=len(defaults) + 1)
        for before, after in defaults.values()
        for own in _KINDS_OF_TOPICS
    ):
        return []
    topics = {ConfigResource.topic(each.name): each for each in await admin.describe_topics()}
    risks: dict[Risk, list[TopicDescription]] = defaultdict(list)
    unchecked = await _hidden_topics(admin, responding, {each.name for each in topics})
    for resource, entries in (await configs_or_errors(admin, list(topics), keys=KEYS)).items():
        if isinstance(entries, OttlaError):
            unchecked.append(resource.name)
            continue
        topic, own = topics[resource], own_values(entries)
        hosts = {broker for each in topic.partitions for broker in each.replicas}
        for risk in dict.fromkeys(
            risk
            for broker in sorted(hosts & defaults.keys())
            for risk in risks_of(
                *(Settings(own, each) for each in defaults[broker]), replicas=_replicas(topic)
            )
        ):
            risks[risk].append(topic)
    stakes = await stakes_of(admin, risks)
    if unchecked:
        stakes.append(
            f"cannot check whether this change deletes records of {named(unchecked)}, whose "
            "settings cannot be read"
        )
    return stakes
