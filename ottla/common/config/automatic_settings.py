"""Distinguishes the topic settings that the controller adds from those that a user has set."""

from collections.abc import Mapping
from typing import Final

from ottla.common.config.topic_settings import LEARNED_KEYS, QUOTED_KEYS
from ottla.model.limits import REPLICAS_IN_SYNC_FOR_FAILOVER

_AUTOMATIC: Final = {
    "min.insync.replicas": str(REPLICAS_IN_SYNC_FOR_FAILOVER),  # a new topic with three replicas
    QUOTED_KEYS.key: "true",  # every topic from before the upgrade
}


def chosen_settings(configs: Mapping[str, str]) -> list[str]:
    """Return the keys of a topic's own settings that no automatically created topic has."""
    chosen = (key for key, value in configs.items() if _AUTOMATIC.get(key) != value)
    return sorted(key for key in chosen if key not in LEARNED_KEYS)
