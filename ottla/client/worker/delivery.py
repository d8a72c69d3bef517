"""One delivery of a record to a share consumer, and the ways in which it can end."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

from ottla.client.consumer.record import ConsumerRecord
from ottla.model.ids import TopicPartition
from ottla.model.share_delivery import CAUSE_CHARACTERS_MAX, traceback_that_fits
from ottla.v1.share_groups_pb2 import Acknowledgement


@dataclass(slots=True, eq=False)
class Delivery:
    """A record that a broker has locked for this consumer."""

    record: ConsumerRecord
    """Its key and value are bytes."""
    partition: TopicPartition
    attempt: int
    """1 for the first delivery."""
    attempts_max: int
    arrived_ms: float
    is_locked: bool = True
    """False once it is acknowledged or its lock is lost."""
    first_request: int = 0
    """The first request of its stream that can refer to this lock."""


class Outcome(NamedTuple):
    """An acknowledgement without its offsets."""

    type: Acknowledgement.Type
    reason: str = ""
    retry_after_ms: int | None = None
    traceback: str = ""

    def with_traceback(self, traceback: str) -> Outcome:
        """Return this failure with as much of a traceback as brokers keep."""
        return self._replace(traceback=traceback_that_fits(self.reason, traceback))


ACCEPTED: Final = Outcome(Acknowledgement.ACCEPT)
RETURNED: Final = Outcome(Acknowledgement.RETURN)
RENEWED: Final = Outcome(Acknowledgement.RENEW)
GAP: Final = Outcome(Acknowledgement.GAP)


def released(reason: str, retry_after_ms: int | None = None) -> Outcome:
    """Return the outcome of a failed attempt."""
    return Outcome(Acknowledgement.RELEASE, _printable(reason), retry_after_ms)


def rejected(reason: str) -> Outcome:
    """Return the outcome of a record that must become a dead letter at once."""
    return Outcome(Acknowledgement.REJECT, _printable(reason))


def _printable(reason: str) -> str:
    """Protobuf rejects lone surrogates, which file names can put into an exception's message."""
    return reason[:CAUSE_CHARACTERS_MAX].encode(errors="backslashreplace").decode()
