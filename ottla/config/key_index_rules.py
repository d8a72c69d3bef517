"""The settings that a topic with a key index may have.

Such a topic always has its own value for each setting that its guarantees depend on: the controller
stores :data:`OWN_DEFAULTS` for those that are not specified. So no default of the cluster and no
broker's file can change it, neither here nor in a cluster that it is restored to.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from ottla.config.setting_rules import is_compacted
from ottla.config.topic_settings import DEAD_LETTERS_ALLOWED, KEY_INDEX, has_key_index
from ottla.model.errors import InvalidConfigError
from ottla.model.topic_names import INTERNAL_TOPICS

OWN_DEFAULTS: Final = {
    "cleanup.policy": "delete",
    "remote.storage.enable": "false",
    "retention.bytes": "-1",
    "retention.ms": "-1",
    "unclean.leader.election.enable": "false",
    "write.caching": "false",
}

_UNSUPPORTED: Final = {
    DEAD_LETTERS_ALLOWED.key: "dead letters may lack keys, and are not partitioned by key",
    "remote.storage.enable": "a new replica would have to download the whole archive to index it",
    "unclean.leader.election.enable": "an unclean election loses writes that conditions relied on",
    "write.caching": "a power failure could lose writes that conditions relied on",
}
"""The settings that cannot be true, with the reasons."""


def missing_defaults(configs: Mapping[str, str]) -> dict[str, str]:
    """Return the settings to store in addition to a topic's ``configs``."""
    if not has_key_index(configs):
        return {}
    return {key: value for key, value in OWN_DEFAULTS.items() if key not in configs}


def check_key_index(
    name: str, configs: Mapping[str, str], *, before: Mapping[str, str] | None
) -> None:
    """Raise :exc:`InvalidConfigError` for unsupported settings; a new topic has none ``before``."""
    is_indexed = has_key_index(configs)
    if before is not None and is_indexed != has_key_index(before):
        raise InvalidConfigError(
            f"{KEY_INDEX.key} cannot be enabled for the existing topic {name!r}, whose records may "
            "not be partitioned by key; create a new topic with it, and copy the records"
            if is_indexed
            else f"{KEY_INDEX.key} cannot be disabled for topic {name!r}, because it could not be "
            f"enabled again; keep {KEY_INDEX.key}=true, or copy the records to a new topic"
        )
    if not is_indexed:
        return
    if name in INTERNAL_TOPICS:
        raise InvalidConfigError(
            f"{KEY_INDEX.key} cannot be true for the internal topic {name!r}, which is not "
            "partitioned by key; remove the setting"
        )
    for key, reason in _UNSUPPORTED.items():
        if configs.get(key) == "true":
            raise InvalidConfigError(
                f"topic {name!r} cannot have both {KEY_INDEX.key}=true and {key}=true: {reason}; "
                f"set {key}=false, or use another topic"
            )
    if before is not None and is_compacted(before, {}) != is_compacted(configs, {}):
        raise InvalidConfigError(
            f"compact cannot be added to or removed from the cleanup.policy of topic {name!r}, "
            f"which has {KEY_INDEX.key}=true: only the index of an uncompacted topic has each "
            "key's history; create a new topic, and copy the records"
        )
