"""Lets a restore replace a topic in one step, so that no producer can recreate it in between.

:mod:`ottla.tools.backup.restore_deleted` has the procedure. A new topic takes the name of an
existing one if its ``restore.replaces`` begins with that topic's id, and that topic has the setting
too, and so accepts no records. The id makes a repeated or late request harmless.
"""

from collections.abc import Mapping

from ottla.common.config.protection import check_deletion_enabled, check_unprotected
from ottla.common.config.topic_settings import RESTORE_REPLACES, is_being_restored, replaced_ids
from ottla.controller.requests import NewTopic
from ottla.model.errors import InvalidConfigError
from ottla.model.image import ClusterImage, TopicImage


def replaced_topic(
    image: ClusterImage, new: NewTopic, broker_configs: Mapping[str, str], *, validate_only: bool
) -> TopicImage | None:
    """Return the topic that ``new`` replaces, if any; raises if that may not be deleted."""
    old = image.topics.get(new.name)
    if old is None or replaced_ids(new.configs)[:1] != (str(old.topic_id),):
        return None
    check_deletion_enabled(broker_configs)
    check_unprotected(old.name, old.configs, "replaced")
    is_paused = validate_only or bool(replaced_ids(old.configs))
    return old if is_paused and is_being_restored(new.configs) else None


def check_pause(topic: TopicImage, altered: Mapping[str, str | None]) -> None:
    """Raise :exc:`InvalidConfigError` if a request would pause another topic than it names."""
    if (value := altered.get(RESTORE_REPLACES.key)) not in {None, str(topic.topic_id)}:
        raise InvalidConfigError(
            f"{RESTORE_REPLACES.key} cannot be {value!r}, which is not the id of topic "
            f"{topic.name!r}; only a restore sets it"
        )
