"""One delivery of a record to a share consumer, and the ways in which it can end."""

from dataclasses import dataclass
from typing import Final, NamedTuple

from ottla.client.consumer.record import ConsumerRecord
from ottla.model.ids import TopicPartition
from ottla.model.share_delivery import CAUSE_CHARACTERS_MAX, traceback_that_fits
from ottla.v1.share_groups_pb2 import Acknowledgement


class Origin(NamedTuple):
    """What the deliveries of one batch have in common."""

    topic_id: bytes = b""
    leader_epoch: int = -1
    """In which the batch was written. With the topic's id and an offset, it identifies a record."""
    lock_duration_ms: int = 0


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
    origin: Origin = Origin()  # noqa: RUF009 -- immutable
    is_locked: bool = True
    """False once it is settled or its lock is lost."""
    is_confirmed: bool = True
    """Like :attr:`is_locked`, but also false until a new leader has confirmed the lock."""
    outcome: Outcome | None = None
    """What it was settled with."""
    first_request: int = 0
    """The first request of its stream that can refer to this lock."""
    no_retry: bool = False
    """Whether it becomes a dead letter if its lock is lost."""


class Outcome(NamedTuple):
    """An acknowledgement without its offsets."""

    type: Acknowledgement.Type
    reason: str = ""
    retry_after_ms: int | None = None
    traceback: str = ""
    reclaims: tuple[int, Origin] | None = None
    """The attempt and the origin of records that were delivered on another stream."""
    no_retry: bool = False

    def with_traceback(self, traceback: str) -> Outcome:
        """Return this failure with as much of a traceback as brokers keep."""
        return self._replace(traceback=traceback_that_fits(self.reason, traceback))


ACCEPTED: Final = Outcome(Acknowledgement.ACCEPT)
RETURNED: Final = Outcome(Acknowledgement.RETURN)
RENEWED: Final = Outcome(Acknowledgement.RENEW)
STARTED: Final = Outcome(Acknowledgement.RENEW, no_retry=True)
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
