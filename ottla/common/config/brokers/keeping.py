"""The broker settings that decide how long data is kept, and which of two values keeps more.

In a broker's file they are one machine's view. A broker therefore deletes by its own value only as
far as most machines would (:mod:`ottla.controller.agreement`). Values that were set through the
cluster, for a topic, a group or a broker, take precedence as usual.

A setting takes part because its declaration has :class:`~ottla.common.config.deletion.Deletes`.
Code that acts on one must read it from ``ConfirmedSettings``, not from the broker's configuration.
"""

from collections.abc import Mapping, Sequence
from functools import partial
from math import inf
from typing import Final

from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.deletion import OLDEST_RELEASE, Deletes
from ottla.common.config.topic_setting import split_list
from ottla.model.errors import InvalidConfigError

CLEANUP_POLICY: Final = "log.cleanup.policy"
UNCLEAN_ELECTIONS: Final = "unclean.leader.election.enable"

DELETING: Final[Mapping[str, Deletes]] = {
    key: row.deletes for key, row in sorted(SETTINGS.items()) if row.deletes is not None
}
"""The settings that peers must confirm."""

KEEPING_ALL: Final[Mapping[str, str]] = {
    key: each.least_with for key, each in DELETING.items() if each.until_confirmed
}
"""The values that apply until peers have confirmed any. With them, no cleanup policy deletes."""

UNCOMPARED: Final = "uncompared."
"""Before a key: this broker's value, while most machines run a release that does not report theirs.
The value applies as it did in that release, but nothing should be deleted by it."""

_RELEASE: Final = "release"
"""Among a broker's settings: the last :attr:`Deletes.since` that it knows."""


def with_defaults(values: Mapping[str, str]) -> dict[str, str]:
    """Return the value of every setting that peers must confirm."""
    return {key: _value(key, values) for key in DELETING}


def keeping_settings(values: Mapping[str, str]) -> dict[str, str]:
    """Return a broker's vote: its ``values`` that peers must confirm; a missing one is default."""
    release = max(each.since for each in DELETING.values())
    return {_RELEASE: str(release)} | {key: values[key] for key in DELETING if key in values}


def confirmed_settings(
    own: Mapping[str, str], votes: Sequence[Mapping[str, str]]
) -> dict[str, str]:
    """Return the values that replace ``own``, where that deletes what most ``votes`` keep."""
    confirmed = {}
    for key, value in with_defaults(own).items():
        counts_all = DELETING[key].describes_machine
        voted = [_value(key, each) for each in votes if counts_all or _is_reported(key, each)]
        kept = _policy(value, voted) if key == CLEANUP_POLICY else _limit(key, value, voted)
        if kept != value:
            confirmed[key] = kept
    return confirmed


def uncompared_settings(
    own: Mapping[str, str], votes: Sequence[Mapping[str, str]]
) -> dict[str, str]:
    """Return the :data:`UNCOMPARED` entries; an empty value is one that could be compared."""
    return {
        UNCOMPARED + key: ""
        if 2 * sum(_is_reported(key, it) for it in votes) > len(votes)
        else value
        for key, value in with_defaults(own).items()
    }


def _is_reported(key: str, vote: Mapping[str, str]) -> bool:
    """An older broker omits the settings that it does not compare, whatever their values."""
    return DELETING[key].since <= int(vote.get(_RELEASE, OLDEST_RELEASE))


def _value(key: str, values: Mapping[str, str]) -> str:
    setting = SETTINGS[key]
    try:
        return setting.canonical(values[key]) if key in values else setting.default
    except InvalidConfigError:  # from a later version
        return DELETING[key].least_with


def _policy(own: str, voted: Sequence[str]) -> str:
    """Return the ways of removing records that this broker and most machines have."""
    ways = [way for each in voted for way in split_list(each)]
    return ",".join(way for way in split_list(own) if 2 * ways.count(way) > len(voted))


def _limit(key: str, own: str, voted: Sequence[str]) -> str:
    """Return the value that keeps more: our own, or the one by which most machines delete."""
    kept = partial(_kept, DELETING[key])
    return max(own, sorted(voted, key=kept)[len(voted) // 2], key=kept)


def _kept(deletes: Deletes, value: str) -> float:
    """Order the values of one setting by how much they keep."""
    if value == deletes.least_with or value.startswith("-"):
        return inf
    if deletes.describes_machine:
        return -int(value)
    return int(value) if value.isdigit() else 0
