"""Decides which topics may have keys in JSON's quotes.

Up to 0.7.0, the Python client sent a key such as a UUID with quotes, and now it sends the text. The
two forms are different keys, in different partitions. So the client refuses such a key for a topic
that may have the old form: one with the mark ``quoted.keys``, or any in a backup below the level.
"""

from collections.abc import Mapping

from ottla.common.config.topic_settings import MIRROR_SOURCE, QUOTED_KEYS, is_being_restored
from ottla.model.metadata_levels import PLAIN_KEYS


def has_plain_keys(configs: Mapping[str, str], metadata_level: int) -> bool:
    """Return whether a topic with these settings is known to have no quoted keys."""
    return metadata_level >= PLAIN_KEYS and configs.get(QUOTED_KEYS.key) != "true"


def marked(configs: Mapping[str, str]) -> dict[str, str]:
    """Return the settings with the mark."""
    return {**configs, QUOTED_KEYS.key: "true"}


def of_new_topic(configs: Mapping[str, str]) -> dict[str, str]:
    """Return the settings with the mark if the records will come from a backup or a mirror.

    Their creator can vouch for the keys with ``quoted.keys=false``, which is not stored.
    """
    others = {key: value for key, value in configs.items() if key != QUOTED_KEYS.key}
    is_imported = is_being_restored(configs) or bool(configs.get(MIRROR_SOURCE.key))
    wanted = configs.get(QUOTED_KEYS.key, "true" if is_imported else "false")
    return marked(others) if wanted == "true" else others
