"""Applies :mod:`ottla.common.config.protection` to changes of settings.

Brokers may have defaults of their own, so a change is judged with those of each. ``configured`` is
the controller's own configuration; it stands for that of all brokers.
"""

from collections.abc import Iterator, Mapping

from ottla.common.config.protection import check_keeps_records, is_protected, protection_error
from ottla.common.config.topic_settings import DELETION_PROTECTION
from ottla.controller.requests import ConfigChanges
from ottla.model.image import ClusterImage, TopicImage


def check_protected_topic(
    image: ClusterImage,
    topic: TopicImage,
    wanted: ConfigChanges,
    configs: Mapping[str, str],
    configured: Mapping[str, str],
) -> None:
    """Raise unless the topic may get ``configs``. Only a request that names it lifts protection."""
    if not is_protected(topic.configs):
        return
    key = DELETION_PROTECTION.key
    if wanted.replaces and all(change.key != key for change in wanted.changes):
        raise protection_error(
            topic.name, f"a request that replaces all its settings must include {key}=true"
        )
    for defaults, _ in _defaults(image, image, configured):
        check_keeps_records(
            topic.name, topic.configs, configs, defaults_before=defaults, defaults_after=defaults
        )


def check_protected_defaults(
    before: ClusterImage, after: ClusterImage, configured: Mapping[str, str]
) -> None:
    """Raise if a protected topic would keep less with the brokers' new defaults."""
    changed = [(old, new) for old, new in _defaults(before, after, configured) if old != new]
    if not changed:
        return
    protected = [topic for _, topic in sorted(after.topics.items()) if is_protected(topic.configs)]
    for old, new in changed:
        for topic in protected:
            check_keeps_records(
                topic.name, topic.configs, topic.configs, defaults_before=old, defaults_after=new
            )


def _defaults(
    before: ClusterImage, after: ClusterImage, configured: Mapping[str, str]
) -> Iterator[tuple[Mapping[str, str], Mapping[str, str]]]:
    owners = before.broker_configs.keys() | after.broker_configs.keys()
    for owner in (None, *(each for each in sorted(after.brokers) if each in owners)):
        old, new = (image.settings_of_broker(owner, configured) for image in (before, after))
        yield old, new
