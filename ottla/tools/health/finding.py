"""The result of a check."""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import IntEnum
from typing import Final

_TOPICS_MAX: Final = 5


class Severity(IntEnum):
    """How serious a finding is; the most serious sorts first."""

    ERROR = 0
    """Something does not work, or data is in danger."""
    WARNING = 1
    """Something will go wrong."""
    NOTE = 2
    """It may be intended."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Finding:
    """One thing that is wrong."""

    severity: Severity
    check: str
    """The name of what was checked."""
    problem: str
    """One sentence with the number."""
    remedy: str
    """What to do: a sentence."""
    command: str = ""
    """A command that applies the remedy or shows more; may be empty."""
    broker_id: int | None = None
    """The broker that it is about, if the others on its server are likely to have it too."""
    group: str = ""
    """The consumer group that it is about, if any."""
    queue: str = ""
    """The queue that it is about, if any."""
    transaction: str = ""
    """The transactional id that it is about, if any."""
    connector: str = ""
    """The connector that it is about, if any."""
    topics: tuple[str, ...] = ()
    """The first few topics that it is about."""
    caused_by: str = ""
    """The check whose finding already includes this one, if any. People see only that finding."""


def first_topics(names: Iterable[str]) -> tuple[str, ...]:
    """Return the value for :attr:`Finding.topics`."""
    return tuple(sorted(set(names), key=lambda name: (name.startswith("__"), name))[:_TOPICS_MAX])
