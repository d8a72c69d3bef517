"""Rejects changes that break a rule of ``setting_rules.py`` for any topic on any broker.

Stored settings may already conflict, which does not prevent other changes. ``configured`` is the
controller's own configuration; it stands for that of all brokers.
"""

from collections.abc import Collection, Iterator, Mapping

from ottla.common.config.brokers.archive_settings import ARCHIVE_LOCATION
from ottla.common.config.brokers.setting_rules import RULED_KEYS, Conflict, topic_conflicts
from ottla.common.config.key_index_rules import ExistingTopic, check_key_index
from ottla.model.errors import InvalidConfigError
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage


def check_topic_settings(
    image: ClusterImage,
    name: str,
    configs: Mapping[str, str],
    *,
    altered: Collection[str],
    configured: Mapping[str, str],
) -> None:
    """Raise :exc:`InvalidConfigError` for a conflict of one of the ``altered`` settings."""
    check_key_index(name, configs, before=ExistingTopic.of(name, image))
    for owner in _owners(image, altered):
        inherited = image.settings_of_broker(owner, configured)
        for conflict in _conflicts(image, name, configs, inherited):
            if any(key in altered for key in conflict.keys):
                raise _rejection(owner, conflict)


def check_defaults(
    before: ClusterImage,
    after: ClusterImage,
    *,
    altered: Collection[str],
    configured: Mapping[str, str],
) -> None:
    """Raise if the new defaults of the ``altered`` topic settings cause a conflict."""
    if not (owners := _owners(after, altered)):
        return
    topics = {"": {}, **{name: topic.configs for name, topic in sorted(after.topics.items())}}
    for owner in owners:
        old, new = (image.settings_of_broker(owner, configured) for image in (before, after))
        for name, configs in topics.items():  # the first stands for future topics
            for conflict in _conflicts(after, name, configs, new):
                if conflict not in _conflicts(before, name, configs, old):
                    raise _rejection(owner, conflict)


def _owners(image: ClusterImage, altered: Collection[str]) -> list[BrokerId | None]:
    """Return whose defaults must be checked; ``None`` stands for those of all brokers."""
    if not any(key in altered for key in RULED_KEYS):
        return []
    return [None, *(each for each in sorted(image.brokers) if each in image.broker_configs)]


def _conflicts(
    image: ClusterImage, name: str, configs: Mapping[str, str], inherited: Mapping[str, str]
) -> Iterator[Conflict]:
    partitions = image.topics[name].partitions if name in image.topics else ()
    has_store = image.archive is not None or bool(inherited.get(ARCHIVE_LOCATION))
    return topic_conflicts(
        name,
        configs,
        inherited,
        has_store=has_store,
        has_archived_records=any(each.archive and not each.archive.is_empty for each in partitions),
    )


def _rejection(owner: BrokerId | None, conflict: Conflict) -> InvalidConfigError:
    where = "" if owner is None else f"with the defaults of broker {owner}, "
    return InvalidConfigError(where + conflict.message)
