"""Records what the workers of a share group received and acknowledged, and checks it.

Events are noted on the broker, so their order is exact and no response is lost.

=========================  =====================================================================
``FinishedStaysFinished``  a record whose acceptance, rejection or cancellation was confirmed is
                           not delivered again, except by a deposed leader
``HeldOnce``               a leader never delivers or cancels a record that a session holds
``AttemptsAreLimited``     no delivery count exceeds the group's limit
``RetryIsNotEarly``        a leader keeps to the wait that a worker requested
``JobsAreCommitted``       workers get committed records only, and exactly those that they acquired
``DeadLettersAreDue``      a dead letter is a copy of a record that was rejected or used up its
                           attempts, and was never confirmed as accepted
=========================  =====================================================================

A record that ends neither accepted, cancelled nor as a dead letter violates ``Recovers``.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from ottla.model.ids import Offset, TopicPartition
from ottla.model.share_delivery import AcknowledgeType
from simulation.checks.true_time import delivery_tolerance_ms, may_have_stamped_ahead
from simulation.world import Violation, World

CLOCK_RATE_MAX: Final = 1.12
"""The fastest clock of a simulated broker, with a margin for rounding."""


class JobId(NamedTuple):
    """A record of a partition."""

    partition: TopicPartition
    offset: Offset

    def __str__(self) -> str:
        return f"{self.partition}@{self.offset}"


class Moment(NamedTuple):
    """When a request began, and the leader epoch in which it was served."""

    at_ms: int
    leader_epoch: int


@dataclass(slots=True)
class Job:
    """The history of one record."""

    value: bytes | None = None
    """The record's value; ``None`` if only a gap was delivered at its offset."""
    holder: object = None
    held: Moment = Moment(0, -1)  # noqa: RUF009 -- immutable
    """The earliest moment at which :attr:`holder` can have got the lock."""
    retry: Moment = Moment(0, -1)  # noqa: RUF009
    """The end of its requested wait, at the earliest."""
    accepts: int = 0
    """Acceptances and cancellations that the broker did not reject; each may have taken effect."""
    may_be_dead: bool = False
    may_be_early: bool = False
    """Whether an operator has asked to end its back-off."""
    purged: Moment | None = None
    finished: Moment | None = None
    outcome: AcknowledgeType | None = None
    """The confirmed acknowledgement that finished it."""


class Jobs:
    """The records of one share group."""

    def __init__(self, world: World, *, lock_ms: int, attempts_max: int) -> None:
        self._world = world
        self._lock_ms = lock_ms
        self._attempts_max = attempts_max
        self._jobs: dict[JobId, Job] = {}

    def of(self, job_id: JobId) -> Job:
        """Return the history of a record, which is empty if it was never delivered."""
        return self._jobs.get(job_id, Job())

    def delivered(
        self, job_id: JobId, value: bytes | None, *, to: object, attempt: int, asked: Moment
    ) -> None:
        """Note that the session ``to`` has acquired a record."""
        job, now_ms = self._jobs.setdefault(job_id, Job()), self._world.now_ms
        self._world.counts["deliveries"] += 1
        finished = job.finished or (job.purged if value is not None else None)
        if (
            finished
            and finished.at_ms < asked.at_ms
            and finished.leader_epoch <= asked.leader_epoch
        ):
            what = f"{job_id} was confirmed at {finished}, and is delivered again for {asked}"
            raise Violation("FinishedStaysFinished", what)
        if self._is_held(job, asked):
            raise Violation("HeldOnce", f"{job_id} goes to {to}; {job.holder} has it: {job.held}")
        if not 1 <= attempt <= self._attempts_max:
            raise Violation("AttemptsAreLimited", f"{job_id} is delivered as attempt {attempt}")
        if (
            job.retry.leader_epoch == asked.leader_epoch >= 0
            and now_ms < job.retry.at_ms
            and not job.may_be_early
            and not delivery_tolerance_ms(self._world)
        ):
            raise Violation("RetryIsNotEarly", f"{job_id} was to wait until {job.retry}")
        if value is not None and job.value not in {None, value}:
            raise Violation("JobsAreCommitted", f"{job_id} is {job.value!r} and {value!r}")
        job.value = value or job.value
        job.may_be_dead |= attempt == self._attempts_max
        if asked.leader_epoch >= job.held.leader_epoch:
            job.holder, job.held = to, asked

    def _is_held(self, job: Job, asked: Moment) -> bool:
        return (
            job.holder is not None
            and job.held.leader_epoch == asked.leader_epoch >= 0
            and self._world.now_ms < job.held.at_ms + self._lock_ms / CLOCK_RATE_MAX
        )

    def advancing(self, job_id: JobId) -> None:
        """Note that an operator asks to end the back-off of a record."""
        self._jobs.setdefault(job_id, Job()).may_be_early = True

    def cancelling(self, job_id: JobId) -> None:
        """Note that an operator sends a cancellation, whose result may never come."""
        self._jobs.setdefault(job_id, Job()).accepts += 1

    def cancelled(self, job_id: JobId, *, asked: Moment, took_effect: bool) -> None:
        """Note the confirmed result of a cancellation."""
        job = self._jobs[job_id]
        if not took_effect:
            job.accepts -= 1
            return
        if self._is_held(job, asked):
            raise Violation("HeldOnce", f"{job_id} is cancelled; {job.holder} has it: {job.held}")
        self._world.counts["cancelled jobs"] += 1
        self.confirmed(job_id, AcknowledgeType.ACCEPT, asked=asked, retry_after_ms=None)

    def purged(self, job_ids: Iterable[JobId], *, asked: Moment) -> None:
        """Note the records that a confirmed purge has not left unfinished.

        A delivered one may instead have an acceptance that is not stored yet.
        """
        for job in (self._jobs.setdefault(job_id, Job()) for job_id in job_ids):
            if not job.accepts and not job.may_be_dead:
                job.purged = job.purged or Moment(self._world.now_ms, asked.leader_epoch)

    def acknowledging(self, job_id: JobId, kind: AcknowledgeType, *, by: object) -> None:
        """Note that a session sends an acknowledgement, whose result may never come."""
        job = self._jobs[job_id]
        job.accepts += kind is AcknowledgeType.ACCEPT
        job.may_be_dead |= kind is AcknowledgeType.REJECT
        if job.holder is by and kind is not AcknowledgeType.RENEW:
            job.holder = None

    def rejected(self, job_id: JobId, kind: AcknowledgeType) -> None:
        """Note that the broker rejected an acknowledgement, because the lock was lost."""
        self._jobs[job_id].accepts -= kind is AcknowledgeType.ACCEPT

    def confirmed(
        self, job_id: JobId, kind: AcknowledgeType, *, asked: Moment, retry_after_ms: int | None
    ) -> None:
        """Note that the broker confirmed an acknowledgement."""
        job = self._jobs[job_id]
        self._world.counts["confirmed acknowledgements"] += 1
        if kind is AcknowledgeType.RENEW and job.held.leader_epoch == asked.leader_epoch:
            job.held = max(job.held, asked)
        elif retry_after_ms is not None:
            job.retry = Moment(asked.at_ms + int(retry_after_ms / CLOCK_RATE_MAX), asked[1])
        elif kind in {AcknowledgeType.ACCEPT, AcknowledgeType.REJECT}:
            if job.finished is not None:
                what = f"{job_id} is confirmed for {asked}, and was already at {job.finished}"
                raise Violation("FinishedStaysFinished", what)
            job.finished, job.outcome = Moment(self._world.now_ms, asked.leader_epoch), kind

    def released(self, session: object) -> None:
        """Note that a session has ended."""
        for job in self._jobs.values():
            if job.holder is session:
                job.holder = None

    def unfinished(self, records: Collection[JobId], dead: Collection[JobId]) -> Iterator[JobId]:
        """Yield the ``records`` that were not accepted and have no dead letter."""
        # A back-off that was stored by a broker whose clock was ahead ends after the simulation.
        may_wait = may_have_stamped_ahead(self._world)
        for job_id in records:
            job = self._jobs.get(job_id)
            if job is not None and job.outcome is AcknowledgeType.REJECT:
                is_done = job_id in dead
            else:
                is_done = job_id in dead or (
                    job is not None and (job.accepts > 0 or (may_wait and job.held.at_ms > 0))
                )
            if not is_done:
                yield job_id

    def check(
        self,
        values: Mapping[TopicPartition, Mapping[Offset, bytes]],
        starts: Mapping[TopicPartition, Offset],
        dead: Mapping[JobId, bytes | None],
    ) -> None:
        """Compare deliveries and dead letters with the committed values from ``starts`` on."""
        for job_id, job in self._jobs.items():
            value = values[job_id.partition].get(job_id.offset)
            if job_id.offset >= starts[job_id.partition] and job.value not in {None, value}:
                what = f"{job_id} was delivered as {job.value!r}, and the log has {value!r}"
                raise Violation("JobsAreCommitted", what)
        for job_id, copy in dead.items():
            job = self.of(job_id)
            if not job.may_be_dead or job.outcome is AcknowledgeType.ACCEPT:
                raise Violation("DeadLettersAreDue", f"{job_id} has a dead letter: {job}")
            if copy is not None and job.value not in {None, copy}:
                raise Violation("DeadLettersAreDue", f"the dead letter of {job_id} has {copy!r}")
            self._world.counts["dead letters"] += 1
