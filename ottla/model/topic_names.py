"""Validates topic names.

A topic's name is the name of a directory, and of a metric in which ``.`` turns into ``_``.
"""

import re
from typing import Final

from ottla.model.errors import InvalidTopicError, UnknownTopicIdError, UnknownTopicOrPartitionError
from ottla.model.limits import TOPIC_NAME_CHARACTERS_MAX

CONSUMER_OFFSETS: Final = "__consumer_offsets"
"""The log of the group coordinators."""

TRANSACTION_STATE: Final = "__transaction_state"
"""The log of the coordinators of transactions."""

SCHEDULED_RECORDS: Final = "__scheduled_records"
"""Records that wait for their due time; see :mod:`ottla.common.record.schedule_headers`."""

INTERNAL_TOPICS: Final = frozenset({CONSUMER_OFFSETS, TRANSACTION_STATE, SCHEDULED_RECORDS})
"""Brokers keep them for themselves; clients may read them."""

RESULTS_SUFFIX: Final = "---states"
"""The end of the names of the topics with the results of Celery's and Django's tasks."""

_LEGAL = re.compile(r"[A-Za-z0-9._-]+\Z")


def check_topic_name(name: str) -> None:
    """Raise :exc:`InvalidTopicError` with the reason unless ``name`` may name a topic."""
    if not name:
        raise InvalidTopicError("the topic name is empty; specify a name")
    if not isinstance(name, str):
        raise TypeError(
            f"a topic name is a string, not {type(name).__name__}; pass several topics as "
            "separate arguments"
        )
    if name in {".", ".."}:
        raise InvalidTopicError(
            f"a topic cannot be named {name!r}: that name is reserved for directories"
        )
    check_topic_name_length(name)
    if not _LEGAL.match(name):
        raise InvalidTopicError(
            f"topic name {name!r} has an invalid character; use only a-z, A-Z, 0-9, '.', '_' and "
            "'-'"
        )


def check_topic_name_length(name: str) -> None:
    """Raise :exc:`InvalidTopicError` if a name is too long. Check this before keeping any name."""
    if len(name) > TOPIC_NAME_CHARACTERS_MAX:
        raise InvalidTopicError(
            f"a topic name of {len(name)} characters is too long; use at most "
            f"{TOPIC_NAME_CHARACTERS_MAX}"
        )


def no_partition_error(name: str, partition: int, count: int) -> UnknownTopicOrPartitionError:
    """Return the error for a number that is not among a topic's ``count`` partitions."""
    return UnknownTopicOrPartitionError(
        f"topic {name!r} has no partition {partition}: it has {count}, numbered from 0"
    )


def replaced_topic_error(name: str) -> UnknownTopicIdError:
    """Return the error for a change that was meant for an earlier topic of this name."""
    return UnknownTopicIdError(
        f"topic {name} was deleted and created again in the meantime; check the new topic before "
        "you repeat this"
    )
