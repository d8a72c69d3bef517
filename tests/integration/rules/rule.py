"""A row of the table."""

from collections.abc import Callable
from typing import NamedTuple

RULES = []


class Rejected(NamedTuple):
    """The outcome of an attempt that raises ``RejectedError`` with this text in its message."""

    text: str


class Differs(NamedTuple):
    """The outcome over Kafka's protocol, and the part of Kafka's contract that demands it."""

    outcome: object
    because: str


class Rule(NamedTuple):
    attempt: Callable
    operations: frozenset[str]
    outcome: object
    kafka: Differs | None


def rule(*operations, outcome=None, kafka=None):
    """Add a row for ``async def attempt(site, via)``, which uses these operations of ``via``.

    ``outcome`` is what it returns through every interface that has them, or ``Rejected``.
    """

    def add(attempt):
        RULES.append(Rule(attempt, frozenset(operations), outcome, kafka))
        return attempt

    return add
