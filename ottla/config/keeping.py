"""The broker settings that decide how long data is kept, and which of two values keeps more.

In a broker's file they are one machine's view. A broker therefore deletes by its own value only as
far as most machines would (:mod:`ottla.controller.agreement`). Values that were set through the
cluster, for a topic, a group or a broker, take precedence as usual.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from typing import Final

from ottla.config.protection import DELETE_TOPIC_ENABLE
from ottla.config.settings import SETTINGS
from ottla.config.share_settings import DELIVERY_COUNT_MAX
from ottla.config.topic_settings import INT32_MAX, INT64_MAX, split_list
from ottla.model.errors import InvalidConfigError

CLEANUP_POLICY: Final = "log.cleanup.policy"
UNCLEAN_ELECTIONS: Final = "unclean.leader.election.enable"

KEEPING_ALL: Final[Mapping[str, str]] = {
    DELETE_TOPIC_ENABLE: "false",
    "group.share.delivery.count.limit": str(DELIVERY_COUNT_MAX),
    "log.cleaner.delete.retention.ms": str(INT64_MAX),
    "log.cleaner.min.compaction.lag.ms": str(INT64_MAX),
    "log.remote.delete.on.disable": "false",
    "log.retention.bytes": "-1",
    "log.retention.ms": "-1",
    "offsets.retention.minutes": str(INT32_MAX),
    "producer.id.expiration.ms": str(INT32_MAX),
    "transactional.id.expiration.ms": str(INT32_MAX),
    UNCLEAN_ELECTIONS: "false",
}
"""The values that apply until peers have confirmed any. With them, no cleanup policy deletes."""

KEEPING_KEYS: Final = tuple(sorted((*KEEPING_ALL, CLEANUP_POLICY)))


def with_defaults(values: Mapping[str, str]) -> dict[str, str]:
    """Return the value of every setting that peers must confirm."""
    return {key: _value(key, values) for key in KEEPING_KEYS}


def keeping_settings(values: Mapping[str, str]) -> dict[str, str]:
    """Return those of a broker's ``values`` that peers must confirm; a missing one is default."""
    return {key: values[key] for key in KEEPING_KEYS if key in values}


def confirmed_settings(
    own: Mapping[str, str], votes: Sequence[Mapping[str, str]]
) -> dict[str, str]:
    """Return the values that replace ``own``, where that deletes what most ``votes`` keep."""
    confirmed = {}
    for key, value in with_defaults(own).items():
        voted = [_value(key, each) for each in votes]
        kept = _policy(value, voted) if key == CLEANUP_POLICY else _limit(value, voted)
        if kept != value:
            confirmed[key] = kept
    return confirmed


def _value(key: str, values: Mapping[str, str]) -> str:
    setting = SETTINGS[key]
    try:
        return setting.canonical(values[key]) if key in values else setting.default
    except InvalidConfigError:  # from a later version
        return KEEPING_ALL.get(key, "")


def _policy(own: str, voted: Sequence[str]) -> str:
    """Return the ways of removing records that this broker and most machines have."""
    ways = [way for each in voted for way in split_list(each)]
    return ",".join(way for way in split_list(own) if 2 * ways.count(way) > len(voted))


def _limit(own: str, voted: Sequence[str]) -> str:
    """Return the value that keeps more: our own, or the one by which most machines delete."""
    return max(own, sorted(voted, key=_kept)[len(voted) // 2], key=_kept)


def _kept(value: str) -> float:
    """Order the values of one setting by how much they keep. A flag enables a loss."""
    if value in {"true", "false"}:
        return value == "false"
    return inf if int(value) < 0 else int(value)
