"""Sends requests to the current controller.

The leader of the metadata quorum is the controller. If that is this broker, a request goes to its
:class:`~ottla.cluster.quorum.controller.driver.ControllerDriver`; otherwise it goes over the
network to that of another broker. The controller may change meanwhile::

    find the leader ──none──► wait for an election
        │
        ▼
    send ──served────────────────────► wait until this broker has applied it too; done
        ├──rejected, with a reason───► return the reason to the caller
        ├──certainly not applied─────► try the broker that it named, or wait, and retry
        └──outcome unknown───────────► retry if the request is idempotent, else report that

* *Certainly not applied*: no connection, or ``NOT_CONTROLLER``. Any request may be retried.
* *Outcome unknown*: the connection broke, or the controller hangs or was deposed during the
  request. Only the requests in ``REPEATABLE`` are retried; for the others the caller gets
  ``REQUEST_TIMED_OUT`` and must check the outcome.

Every request ends by the caller's deadline. If there was no controller until then, the error names
the missing voters: with two of three voters down, a change is rejected in time and with a reason.
"""

import asyncio
from collections.abc import Callable, Collection, Coroutine
from typing import Final, Protocol, cast

from ottla.cluster.api.deadline import Deadline
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.quorum.controller.controller_messages import (
    decode_answer,
    decode_refusal,
    encode_request,
)
from ottla.cluster.quorum.controller.driver import ControllerDriver, Served
from ottla.cluster.quorum.raft.voter_view import VoterView
from ottla.common.config.addresses import Address
from ottla.common.runtime.futures import may_go_unretrieved
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.raft.consensus import Role, RoleChanged
from ottla.controller.requests import (
    AddVoter,
    AdvanceArchiveStart,
    AllocateProducerIds,
    BeginShutdown,
    CancelMoves,
    CatchUp,
    ConfigureRegistry,
    DescribeMoves,
    ElectLeaders,
    EstablishCluster,
    FenceBroker,
    ForgetCopies,
    ListReportedLogs,
    ReadmitVoter,
    RecordDataProtection,
    RecordDeletions,
    RecordErasure,
    RecordServerPlan,
    RegisterBroker,
    RegisterSchema,
    RemoveVoter,
    ReportCopy,
    ReportLogs,
    Request,
    ReserveSchemaIds,
    SetDemotion,
    SetDraining,
    SetFeatureLevel,
    StartMoves,
    TypedRequest,
    UnfenceBroker,
)
from ottla.model.errors import (
    BrokerNotAvailableError,
    NotControllerError,
    OttlaError,
    RequestTimedOutError,
)
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.model.wording import plural
from ottla.v1.controller_pb2 import ControllerRequest, ControllerResponse

REPEATABLE: Final[frozenset[type]] = frozenset(
    {
        RegisterBroker,  # the same incarnation gets the epoch it has
        FenceBroker,
        UnfenceBroker,
        BeginShutdown,
        AllocateProducerIds,  # a block whose answer was lost is never used
        ElectLeaders,
        RecordDataProtection,
        RecordServerPlan,
        SetDemotion,
        SetDraining,
        StartMoves,
        CancelMoves,
        DescribeMoves,
        EstablishCluster,
        ReadmitVoter,
        AddVoter,
        RemoveVoter,
        ReportLogs,
        RecordDeletions,
        RecordErasure,
        ReportCopy,
        ForgetCopies,
        ListReportedLogs,
        SetFeatureLevel,
        CatchUp,
        RegisterSchema,
        ConfigureRegistry,
        ReserveSchemaIds,
        AdvanceArchiveStart,
    }
)
"""Requests that do no more when they are served twice than when they are served once, and whose
answer means the same both times. What a leader proposes for its partitions is not among them: while
one copy is under way, that another one was refused is not the end of it."""

RETRY_PAUSE_MS: Final = 50
"""The pause before a broker that was not the controller yet, or was not reached, is asked again. If
this broker learns meanwhile that another one was elected, it asks that one at once."""

DEPOSED_PATIENCE_MS: Final = 1_000
"""The time to wait for a controller's response once another controller is known. One that runs
responds within moments that it was deposed; one that hangs does not respond."""

REDIRECTIONS_MAX: Final = 3
"""Followed without a pause. Brokers that each name another one are in the middle of an election."""

_ANSWER_MARGIN_MS: Final = 100
"""The far controller gives up this much earlier, so that what it has to say arrives in time."""


class RemoteControllers(Protocol):
    """The controllers of other brokers; each may or may not be the cluster's."""

    async def connect(self, address: Address) -> None:
        """Wait until there is a connection; :exc:`BrokerNotAvailableError` if it is refused."""

    async def submit(
        self, address: Address, message: ControllerRequest, *, timeout_ms: int
    ) -> ControllerResponse:
        """Ask, and wait for the answer; :exc:`RequestTimedOutError` if there is none.

        It may have been served then. :exc:`BrokerNotAvailableError`: certainly not.
        """


class _NotServedError(Exception):
    """The request was not served: it is certain that nothing was done, nor will be."""

    def __init__(self, reason: OttlaError, redirect_to: BrokerId | None = None) -> None:
        super().__init__(str(reason))
        self.redirect_to = redirect_to


class ControllerClient:
    """Asks the controller on behalf of this broker. Used on one event loop."""

    def __init__(
        self,
        *,
        broker_id: BrokerId,
        local: ControllerDriver,
        remote: RemoteControllers,
        metadata: MetadataCache,
        voters: VoterView,
        present: Callable[[], Collection[BrokerId]],
    ) -> None:
        """Wire it.

        ``present`` returns the voters with which this broker has a connection, itself left out.
        """
        self._broker_id = broker_id
        self._local = local
        self._remote = remote
        self._metadata = metadata
        self._voters = voters
        self._present = present
        self._role = RoleChanged(Role.FOLLOWER, 0, None)
        self._moved = asyncio.Event()

    @property
    def controller_id(self) -> BrokerId | None:
        """The leader of the metadata quorum as this broker knows it; ``None``: there is none."""
        return self._role.leader

    def role_changed(self, change: RoleChanged) -> None:
        """Take the node's role in the quorum, after the local controller has."""
        self._role = change
        moved, self._moved = self._moved, asyncio.Event()
        moved.set()

    async def wait_moved(self, *, timeout_ms: int) -> None:
        """Wait until the role of this node or its idea of the leader changes, or the time is up."""
        await wait_for_event(self._moved, timeout_ms)

    def address_of(self, broker_id: BrokerId) -> Address | None:
        """Return where a controller is asked; ``None`` if neither voters nor metadata say."""
        return self._voters.address_of(broker_id)

    async def submit[Answer](self, request: TypedRequest[Answer], *, timeout_ms: int) -> Answer:
        """Have the controller serve ``request``; return its answer.

        By then the change is committed, and applied by this broker: it is in the metadata cache.
        May wait as long as ``timeout_ms``, and does if there is no controller.

        Raises:
            NotControllerError: there was no controller in time; nothing was done.
            ThrottlingQuotaExceededError: the controller has too much to do; nothing was done.
            RequestTimedOutError: there was no answer in time; it may still be done.
            OttlaError: the request was refused as a whole; its class lists why.
        """
        deadline = Deadline(timeout_ms)
        served = await self.serve(request, timeout_ms=timeout_ms)
        await self._metadata.wait_for(
            lambda image: image.metadata_offset >= served.metadata_offset,
            timeout_ms=deadline.left_ms,
            what="this broker to apply the change, which was committed",
        )
        return served.answer

    async def serve[Answer](
        self, request: TypedRequest[Answer], *, timeout_ms: int
    ) -> Served[Answer]:
        """Have the controller serve ``request``; return its answer once it is committed.

        As :meth:`submit`, but this broker may not have applied it yet.
        """
        deadline = Deadline(timeout_ms)
        next_target: BrokerId | None = None
        redirections = 0
        problem = ""
        in_doubt = False
        while deadline.left_ms > 0:
            moved = self._moved
            target = self._role.leader if next_target is None else next_target
            next_target, problem_before = None, problem
            if target is None:
                problem = ""
                await wait_for_event(moved, deadline.left_ms)
                continue
            try:
                return await self._submit_to(target, request, deadline)
            except _NotServedError as error:
                problem = str(error)
                if error.redirect_to not in {None, target} and redirections < REDIRECTIONS_MAX:
                    next_target = error.redirect_to
                    redirections += 1
                    continue
            except RequestTimedOutError as error:
                if type(request) not in REPEATABLE:
                    missing = self._missing()
                    raise RequestTimedOutError(
                        f"{error}; {missing}" if missing else str(error)
                    ) from error
                in_doubt, problem = True, problem_before or str(error)
            redirections = 0
            await wait_for_event(moved, min(RETRY_PAUSE_MS, deadline.left_ms))
        raise self._out_of_time(problem, timeout_ms, in_doubt=in_doubt)

    def _out_of_time(self, problem: str, timeout_ms: int, *, in_doubt: bool) -> OttlaError:
        why = f"{self._why_none()} (waited {timeout_ms} ms" + (f"; {problem})" if problem else ")")
        if in_doubt:
            return RequestTimedOutError(f"{why}; the change may still take effect")
        return NotControllerError(f"{why}; nothing was changed, so you can retry")

    def _why_none(self) -> str:
        """Say what is missing for there to be a controller that answers."""
        leader, missing = self._role.leader, self._missing()
        if leader is not None:
            who = f"no response from the controller, broker {leader}"
        elif 2 * len(self._missing_voters()) < len(self._voters.ids):
            who = f"no controller yet, voters {_listed(self._voters.ids)} are electing one"
        else:
            who = "no controller"
        return f"{who}: {missing}" if missing else who

    def _missing(self) -> str:
        """Say which voters this broker has no connection with; empty if none is missing."""
        missing = self._missing_voters()
        if not missing:
            return ""
        are = plural(len(missing), "is", "are")
        return (
            f"{len(missing)} of {len(self._voters.ids)} voters ({_listed(missing)}) {are} not "
            f"reachable from broker {self._broker_id}"
        )

    def _missing_voters(self) -> Collection[BrokerId]:
        return self._voters.ids - set(self._present()) - {self._broker_id}

    # --- Asking one ---

    async def _submit_to[Answer](
        self, target: BrokerId, request: TypedRequest[Answer], deadline: Deadline
    ) -> Served[Answer]:
        if target == self._broker_id:
            try:
                return await self._local.serve(request, timeout_ms=deadline.left_ms)
            except NotControllerError as error:
                raise _NotServedError(error) from error
        address = self.address_of(target)
        if address is None:
            raise _NotServedError(
                NotControllerError(
                    f"broker {target} is the controller, but its address is not known yet"
                )
            )
        return await self._submit_remote(target, address, request, deadline)

    async def _submit_remote[Answer](
        self, target: BrokerId, address: Address, request: TypedRequest[Answer], deadline: Deadline
    ) -> Served[Answer]:
        what = f"broker {target} at {address}"
        try:
            await self._unless_deposed(
                target, self._remote.connect(address), deadline, patience_ms=0
            )
        except (BrokerNotAvailableError, RequestTimedOutError) as error:
            raise _NotServedError(NotControllerError(f"{what} is unreachable: {error}")) from error
        left_ms = deadline.left_ms
        message = encode_request(
            cast("Request", request),
            sender=self._broker_id,
            timeout_ms=max(1, left_ms - _ANSWER_MARGIN_MS),
        )
        try:
            response = await self._unless_deposed(
                target,
                self._remote.submit(address, message, timeout_ms=left_ms),
                deadline,
                patience_ms=0 if type(request) in REPEATABLE else DEPOSED_PATIENCE_MS,
            )
        except BrokerNotAvailableError as error:
            raise _NotServedError(error) from error
        refusal = decode_refusal(response)
        if refusal is None:
            answer = decode_answer(request, response)
            return Served(answer, MetadataOffset(response.metadata_offset))
        reason, redirect_to = refusal
        if isinstance(reason, NotControllerError | BrokerNotAvailableError):
            raise _NotServedError(reason, redirect_to)
        raise reason

    async def _unless_deposed[Result](
        self,
        target: BrokerId,
        submission: Coroutine[object, object, Result],
        deadline: Deadline,
        *,
        patience_ms: int,
    ) -> Result:
        """Wait for what was asked, but not for a broker that is not the controller any more.

        Raises :exc:`RequestTimedOutError` then, or when the time is up.
        """
        call = may_go_unretrieved(asyncio.ensure_future(submission))
        deposed = asyncio.ensure_future(self._wait_deposed(target))
        try:
            await asyncio.wait(
                {call, deposed},
                timeout=deadline.left_ms / 1000,
                return_when=asyncio.FIRST_COMPLETED,
            )
            if not call.done() and patience_ms:
                patience_ms = min(patience_ms, deadline.left_ms)
                await asyncio.wait({call}, timeout=patience_ms / 1000)
            if call.done():
                return call.result()
        finally:
            deposed.cancel()
            call.cancel()
        leader = self._role.leader
        since = "" if leader in {None, target} else f", and broker {leader} is now the controller"
        raise RequestTimedOutError(
            f"broker {target} has not responded{since}; the change may still take effect"
        )

    async def _wait_deposed(self, target: BrokerId) -> None:
        while True:
            await self._moved.wait()
            if self._role.leader not in {None, target}:
                return


def _listed(brokers: Collection[BrokerId]) -> str:
    return ", ".join(map(str, sorted(brokers)))
