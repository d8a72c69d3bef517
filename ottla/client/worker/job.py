"""What a job's function can learn about its job, and how it ends the attempt early."""

import math
from datetime import timedelta
from typing import NoReturn

from ottla.client.consumer.record import ConsumerRecord
from ottla.client.worker.delivery import Delivery, Outcome, rejected, released
from ottla.model.share_delivery import RETRY_AFTER_MAX_MS


class JobEnded(BaseException):
    """Leaves a job's function. Like ``SystemExit``, it passes through ``except Exception``."""


class Job:
    """One attempt to process a record. A worker passes it as its function's second argument."""

    __slots__ = ("_delivery", "_outcome")

    def __init__(self, delivery: Delivery) -> None:
        self._delivery = delivery
        self._outcome: Outcome | None = None

    @property
    def attempt(self) -> int:
        """1 for the first attempt. An attempt during which a worker died also counts."""
        return self._delivery.attempt

    @property
    def is_last_attempt(self) -> bool:
        """Whether the job becomes a dead letter if this attempt fails or asks for a retry."""
        return self._delivery.attempt >= self._delivery.attempts_max

    @property
    def record(self) -> ConsumerRecord:
        """The record with its position, headers, and its key and value as bytes."""
        return self._delivery.record

    def retry(self, after: float | timedelta | None = None, *, reason: str = "") -> NoReturn:
        """End this attempt, and have the job run again. The attempt counts as failed.

        Args:
            after: seconds until the next attempt. At most a day. ``None``: the queue's back-off.
            reason: the dead letter's cause, if this was the last attempt.
        """
        after_ms = None if after is None else _milliseconds(after)
        self._outcome = released(str(reason) or "the job asked for a retry", after_ms)
        raise JobEnded(self._outcome.reason)

    def reject(self, reason: str = "") -> NoReturn:
        """End this attempt, and make the job a dead letter with ``reason`` as its cause."""
        self._outcome = rejected(str(reason) or "the job was rejected")
        raise JobEnded(self._outcome.reason)

    def __repr__(self) -> str:
        return (
            f"<Job {self._delivery.partition} offset {self.record.offset} attempt {self.attempt}>"
        )


def chosen_outcome(job: Job) -> Outcome | None:
    """Return the outcome that the job's function chose, even if it then caught the exception."""
    return job._outcome  # noqa: SLF001 -- not for applications


def delivery_of(job: Job) -> Delivery:
    """Return the delivery for which a job runs."""
    return job._delivery  # noqa: SLF001 -- not for applications


def _milliseconds(after: object) -> int:
    after_s = after.total_seconds() if isinstance(after, timedelta) else after
    if isinstance(after_s, bool) or not isinstance(after_s, int | float):
        raise TypeError(f"after is {after!r}; pass seconds or a timedelta")
    if not after_s * 1000 <= RETRY_AFTER_MAX_MS:  # also true of NaN
        raise ValueError(
            f"after is {after!r}; pass at most {RETRY_AFTER_MAX_MS // 1000} seconds, or send a "
            "scheduled record for a longer wait"
        )
    return math.ceil(max(0, after_s) * 1000)
