"""Runs the controller while this node leads the metadata quorum.

Leading is not enough to decide: a new leader may not have applied everything that earlier leaders
committed, and an old one learns late that it was deposed. So:

1. On becoming leader in a term, propose ``ControllerElected`` with that term. Once it is applied
   here in the same term, everything before it is applied too, and the controller is *active*. The
   controller of a new cluster gives it its id before anything else, and that of an older cluster
   migrates it (:mod:`ottla.cluster.quorum.controller.migration`).
2. Serve one request at a time, in order of arrival, with *urgent* ones first: decide on the current
   state, propose the decision's entries one by one, each after the previous one is applied, and
   respond.
3. A decision that changes nothing is returned after a barrier, so that it cannot come from a
   deposed controller's stale state.
4. An entry whose outcome was not known in time may still be in flight, and would change the state
   under the next decision. So that decision also waits for a barrier, after which the entry is
   applied or never will be.
5. An entry that still results in ``CONFLICT`` was not applied: decide again, a few times at most.

::

    follower ──leader in term t──► taking over ──elected, applied, still in t──► active
        ▲                              │                                           │
        └────────────── any other role or term: requests are rejected ◄────────────┘

If the node stops leading during a request, the request fails with ``NOT_CONTROLLER`` if it is
certain that none of it was or will be applied, and otherwise with ``REQUEST_TIMED_OUT``, because
its outcome is unknown.

Requests from other brokers reach :meth:`ControllerDriver.serve` through
:mod:`ottla.cluster.rpc.controller_servicer`. This broker's own requests go through
:class:`~ottla.cluster.quorum.controller.client.ControllerClient`, which routes them to the
controller.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple, Protocol, cast

from msgspec import Struct

from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.migration import Greetings, check_upgrade, may_migrate
from ottla.cluster.quorum.raft.driver import Proposed
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.logging import Event, emit
from ottla.controller.controller import Controller
from ottla.controller.decisions import Decision
from ottla.controller.raft.consensus import Outcome, Role, RoleChanged
from ottla.controller.raft.voters import VoterChange
from ottla.controller.records import AnswerOutcome, MetadataAnswer, encode_election
from ottla.controller.requests import EstablishCluster, Request, TypedRequest
from ottla.model.errors import (
    InvalidRequestError,
    NotControllerError,
    OttlaError,
    RequestTimedOutError,
    RetriableError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import (
    BrokerId,
    ControllerEpoch,
    MetadataOffset,
)
from ottla.model.metadata_levels import LEVEL_MIN

MIGRATING: Final = Event("controller.migrating_metadata")

CONTROLLER_REQUESTS_MAX: Final = 1_000
"""Metadata changes that may wait at the controller: a few seconds of work for a disk that syncs in
a few milliseconds.
"""

CONTROLLER_PROPOSAL_TIMEOUT_MS: Final = 60_000
"""How long the controller waits for a proposal to commit. A leader without responses from a
majority steps down much earlier and reports that; this bound covers the case that it does not.
"""

CONTROLLER_DECISIONS_MAX: Final = 3
"""How often the controller decides one request. It decides again only if an unexpected entry was
committed in between; if that keeps happening, an operator should get an error.
"""


ActiveListener = Callable[[ControllerEpoch | None], None]
"""Called with the epoch in which this node is the controller; ``None``: it is not any more."""

_TAKE_OVER_RETRY_S: Final = 0.02
"""One tick of the engine."""


class Proposer(Protocol):
    """The quorum, as the controller uses it.

    See :class:`~ottla.cluster.quorum.raft.driver.RaftDriver`.
    """

    async def propose(self, entry: bytes, *, timeout_ms: int) -> Proposed:
        """Propose an entry and wait for its outcome."""

    async def change_voters(
        self, change: VoterChange, entry: bytes, *, timeout_ms: int
    ) -> Proposed:
        """Propose an entry together with a set of voters, and wait for its outcome."""

    async def barrier(self, *, timeout_ms: int) -> Proposed:
        """Wait until everything committed before is applied here."""


class Served[Answer](NamedTuple):
    """An answer, and where in the metadata log what it is about can be seen."""

    answer: Answer
    metadata_offset: MetadataOffset


class _Submission(Struct):
    request: Request
    served: asyncio.Future[Served[object]]
    begun: bool = False
    """From then on it is not certain that nothing was done."""


class ControllerDriver:
    """The controller of this node: refuses requests unless it is the cluster's."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        quorum: Proposer,
        metadata: MetadataCache,
        controller: Controller,
        clock: Clock,
        client_id: int,
        new_cluster_id: Callable[[], str],
        greetings: Callable[[], Greetings] = dict,
    ) -> None:
        """Wire it; ``client_id`` is random and names this process in the metadata log.

        ``metadata`` has what is applied, whether or not this broker has carried it out.

        ``new_cluster_id`` is asked once, by the first controller that a cluster has.
        """
        self._broker_id = broker_id
        self._quorum = quorum
        self._metadata = metadata
        self._controller = controller
        self._clock = clock
        self._client_id = client_id
        self._new_cluster_id = new_cluster_id
        self._greetings = greetings
        self._listeners: list[ActiveListener] = []
        self._next_sequence = 1
        self._role = RoleChanged(Role.FOLLOWER, 0, None)
        self._active_term: int | None = None
        self._submissions: deque[_Submission] = deque()
        self._in_doubt = False
        """An entry of ours has no outcome: it may be applied at any time."""
        self._woken = asyncio.Event()
        self._became_active = asyncio.Event()

    @property
    def is_active(self) -> bool:
        """Whether this node is the controller, as far as it knows."""
        return self._leads and self._active_term == self._role.term

    @property
    def leader(self) -> BrokerId | None:
        """Who leads the metadata quorum, as far as this node knows; it may be this one."""
        return self._role.leader

    def subscribe(self, listener: ActiveListener) -> None:
        """Call ``listener`` from now on when this node becomes the controller, or ceases to be."""
        self._listeners.append(listener)

    async def wait_active(self) -> None:
        """Wait until this node is the controller; for a broker that is alone in its quorum."""
        while not self.is_active:
            self._became_active.clear()
            await self._became_active.wait()

    def check_upgrade(self) -> None:
        """Raise :exc:`UnsupportedVersionError` if older brokers prevent the migration."""
        image, greetings = self._metadata.image, self._greetings()
        check_upgrade(image, greetings, broker_id=self._broker_id, role=self._role)

    def role_changed(self, change: RoleChanged) -> None:
        """Take the node's role in the quorum."""
        was_active = self.is_active
        self._role = change
        if was_active and not self.is_active:
            self._tell(None)
        if not self._leads:
            self._refuse_all()
        self._woken.set()

    async def confirm(self, *, timeout_ms: int) -> None:
        """Return once a majority of the voters has confirmed that this node leads.

        Raises:
            NotControllerError: another node leads, or none.
            RequestTimedOutError: too few voters answered.
        """
        _check_outcome(await self._quorum.barrier(timeout_ms=timeout_ms))

    async def submit[Answer](self, request: TypedRequest[Answer], *, timeout_ms: int) -> Answer:
        """Have the controller serve ``request``; return its answer.

        By then the change is committed and applied, and in this broker's metadata. Raises what
        :meth:`serve` raises.
        """
        deadline_s = asyncio.get_running_loop().time() + timeout_ms / 1000
        served = await self.serve(request, timeout_ms=timeout_ms)
        left_s = deadline_s - asyncio.get_running_loop().time()
        await self._metadata.wait_for(
            lambda image: image.metadata_offset >= served.metadata_offset,
            timeout_ms=max(0, round(left_s * 1000)),
            what="this broker to carry out the change",
        )
        return served.answer

    async def serve[Answer](
        self, request: TypedRequest[Answer], *, timeout_ms: int, urgent: bool = False
    ) -> Served[Answer]:
        """Have the controller serve ``request``; return its answer once it is committed.

        An ``urgent`` one waits only for the one that is being served. This broker may not have
        carried it out yet.

        Raises:
            NotControllerError: another node leads, or none; nothing was done.
            ThrottlingQuotaExceededError: too many requests are waiting; nothing was done.
            RequestTimedOutError: there was no answer in time; it may still be done.
            OttlaError: the request was refused as a whole; its class lists why.
        """
        if not self._leads:
            raise self._not_controller()
        if len(self._submissions) >= CONTROLLER_REQUESTS_MAX:
            raise ThrottlingQuotaExceededError(
                f"{CONTROLLER_REQUESTS_MAX} metadata changes are already waiting; retry"
            )
        submission = _Submission(
            cast("Request", request), may_go_unretrieved(asyncio.get_running_loop().create_future())
        )
        if urgent:
            self._submissions.appendleft(submission)
        else:
            self._submissions.append(submission)
        self._woken.set()
        try:
            async with asyncio.timeout(timeout_ms / 1000):
                return cast("Served[Answer]", await submission.served)
        except TimeoutError:
            doubt = "it may still take effect" if submission.begun else "nothing was changed"
            raise RequestTimedOutError(
                f"the change was not made within {timeout_ms} ms; {doubt}"
            ) from None

    async def run(self) -> None:
        """Take over when elected, and serve requests, until cancelled."""
        while True:
            await self._woken.wait()
            self._woken.clear()
            if self._leads and not self.is_active:
                await self._take_over(self._role.term)
            while self.is_active and self._submissions:
                submission = self._submissions.popleft()
                if not submission.served.done():  # the caller still waits
                    await self._serve(submission)

    # --- Taking over ---

    @property
    def _leads(self) -> bool:
        return self._role.role is Role.LEADER

    async def _take_over(self, term: int) -> None:
        entry = encode_election(
            self._broker_id,
            ControllerEpoch(term),
            client_id=self._client_id,
            sequence=self._take_sequences(1),
        )
        # An election may be proposed again as it is: the second is recognised.
        while self._leads and self._role.term == term:
            try:
                proposed = await self._quorum.propose(
                    entry, timeout_ms=CONTROLLER_PROPOSAL_TIMEOUT_MS
                )
            except RetriableError:
                await asyncio.sleep(_TAKE_OVER_RETRY_S)
                continue
            if proposed.outcome is Outcome.APPLIED:
                answer = MetadataAnswer.decode(proposed.answer)
                if answer.outcome is AnswerOutcome.APPLIED and self._role.term == term:
                    self._active_term = term
                    await self._establish_cluster()
                if self.is_active:
                    self._became_active.set()
                    self._tell(ControllerEpoch(term))
                return
            # The role change that explains this outcome is on its way to this loop.
            await asyncio.sleep(_TAKE_OVER_RETRY_S)

    async def _establish_cluster(self) -> None:
        """Give a new cluster its identity, or migrate an older one, before anything else."""
        began_ms = self._clock.now_ms()
        while self.is_active and (image := self._metadata.image).metadata_level < LEVEL_MIN:
            if image.cluster_id:
                waited_ms = self._clock.now_ms() - began_ms
                if not may_migrate(image, self._greetings(), waited_ms=waited_ms):
                    await asyncio.sleep(_TAKE_OVER_RETRY_S)
                    continue
                emit(MIGRATING, from_level=image.metadata_level, to_level=LEVEL_MIN)
            try:
                await self._decide_and_apply(EstablishCluster(cluster_id=self._new_cluster_id()))
            except RetriableError:
                await asyncio.sleep(_TAKE_OVER_RETRY_S)
            else:
                return

    def _tell(self, epoch: ControllerEpoch | None) -> None:
        for listener in self._listeners:
            listener(epoch)

    def _refuse_all(self) -> None:
        while self._submissions:
            served = self._submissions.popleft().served
            if not served.done():
                served.set_exception(self._not_controller())

    def _not_controller(self) -> NotControllerError:
        leader = self._role.leader
        where = (
            "there is no controller at the moment"
            if leader is None
            else f"send the request to broker {leader}"
        )
        return NotControllerError(f"broker {self._broker_id} is not the controller; {where}")

    # --- Serving one request ---

    async def _serve(self, submission: _Submission) -> None:
        served = submission.served
        submission.begun = True
        try:
            result = await self._decide_and_apply(submission.request)
        except OttlaError as error:
            if not served.done():
                served.set_exception(error)
            return
        if not served.done():
            served.set_result(result)

    async def _decide_and_apply(self, request: Request) -> Served[object]:
        for _ in range(CONTROLLER_DECISIONS_MAX):
            decision = await self._settled_decision(request)
            metadata_offset = await self._apply(decision)
            if metadata_offset is not None:
                return Served(decision.response, metadata_offset)
        raise ThrottlingQuotaExceededError(
            f"the metadata changed {CONTROLLER_DECISIONS_MAX} times before the request could be "
            "committed; nothing was changed, retry shortly"
        )

    async def _settled_decision(self, request: Request) -> Decision[object]:
        """Decide on a state that nothing proposed earlier can change any more."""
        if self._in_doubt:
            await self._settle()
        decision = self._decide(request)
        if not decision.steps:
            await self._settle()
            decision = self._decide(request)
        return decision

    async def _settle(self) -> None:
        """Wait until everything proposed so far is applied here, or never will be."""
        _check_outcome(await self._quorum.barrier(timeout_ms=CONTROLLER_PROPOSAL_TIMEOUT_MS))
        self._in_doubt = False

    async def _apply(self, decision: Decision[object]) -> MetadataOffset | None:
        """Propose the entries, and return where what was decided can be seen.

        ``None``: the state was another. With no entries it can be seen where the log is now.
        """
        entries = decision.entries(
            client_id=self._client_id, first_sequence=self._take_sequences(len(decision.steps))
        )
        metadata_offset = self._metadata.image.metadata_offset
        # One at a time. If all were under way at once and something else were applied before the
        # first, the first would be refused, and the second found fit: its base version is the one
        # that the other entry has made.
        for number, entry in enumerate(entries):
            self._in_doubt = True
            proposed = await self._propose(entry, decision.voter_change)
            # If it is unknown, we do not lead: our next decision is in another term.
            self._in_doubt = False
            try:
                answer = self._checked_answer(proposed)
            except NotControllerError as error:
                if number == 0:
                    raise
                raise RequestTimedOutError(
                    f"only {number} of {len(entries)} parts of the change were made: {error}"
                ) from error
            if answer.outcome is AnswerOutcome.CONFLICT:
                assert number == 0, f"entry {number} of a decision conflicts: {answer}"
                return None
            metadata_offset = answer.metadata_offset
        return metadata_offset

    async def _propose(self, entry: bytes, change: VoterChange | None) -> Proposed:
        timeout_ms = CONTROLLER_PROPOSAL_TIMEOUT_MS
        if change is None:
            return await self._quorum.propose(entry, timeout_ms=timeout_ms)
        return await self._quorum.change_voters(change, entry, timeout_ms=timeout_ms)

    def _checked_answer(self, proposed: Proposed) -> MetadataAnswer:
        _check_outcome(proposed)
        answer = MetadataAnswer.decode(proposed.answer)
        if answer.outcome is AnswerOutcome.NOT_CONTROLLER:
            raise self._not_controller()
        return answer

    def _decide(self, request: Request) -> Decision[object]:
        return self._controller.decide(request, self._clock.wall_ms())

    def _take_sequences(self, count: int) -> int:
        first = self._next_sequence
        self._next_sequence += count
        return first


def _check_outcome(proposed: Proposed) -> None:
    if proposed.outcome is Outcome.REFUSED:
        name, _, reason = proposed.answer.decode().partition(": ")
        for kind in (InvalidRequestError, ThrottlingQuotaExceededError, NotControllerError):
            if reason and name == kind.name:
                raise kind(reason)
        if proposed.answer == ThrottlingQuotaExceededError.name.encode():
            raise ThrottlingQuotaExceededError(
                "the metadata quorum has too many pending changes; nothing was changed, retry "
                "shortly"
            )
        raise NotControllerError("this broker is no longer the controller; nothing was changed")
    if proposed.outcome is Outcome.UNKNOWN:
        raise RequestTimedOutError(
            "this broker is no longer the controller; the change may still take effect"
        )
