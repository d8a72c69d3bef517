"""The links of this broker to the other nodes of the quorum: the engine's :class:`Transport`.

Who connects
------------
An observer connects to every voter; of two voters, the one with the larger id connects. A link that
ends is reopened after a short pause. The accepting node uses the newest link of each peer, because
a peer that reconnects knows that the old one has ended.

When the voters change, two nodes may disagree about their roles. So a voter also connects to one
with a larger id that has not connected for a moment, if the voters have changed, it reaches no
majority, or it has bootstrap servers, so that the peer may lack its address. If both connect at
once, the link that the larger id opened stays. A node that reaches no majority also connects to its
bootstrap servers, whose greetings name the current voters.

Nodes report the voters' addresses to their peers whenever these change. A node that reaches a
majority thereby finds the leader, because one node of that majority follows it.

Threads
-------
Links live on the event loop, the engine on its thread::

    Raft thread                     event loop
    -----------                     ----------
    send(): buffer the message ──►  move buffered messages to the links' queues
            (one wake-up for all)   the links' writers send them
    inbox                      ◄──  connected(), receive(), disconnected()

A message from the engine goes to the link that is current when the event loop handles it. If the
old link has ended, the message starts the new one: delivery is in order and at most once, with a
gap. New sets of voters take the same path, so the links that a set forbids end before any message
that depends on it is sent.

Rejected peers
--------------
See :mod:`ottla.cluster.quorum.raft.handshake`. Each new reason for rejecting a peer is logged once.
A voter that lost its data is kept in :attr:`QuorumLinks.refused`, with its current directory id,
until it is readmitted.
"""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from itertools import count
from typing import Final, Protocol

from ottla.cluster.quorum.raft.handshake import (
    Hello,
    QuorumIdentity,
    RejectedVoter,
    VoterHasCopyError,
    VoterLostDirectoryError,
    check_hello,
)
from ottla.cluster.quorum.raft.link import HANDSHAKE_TIMEOUT_MS, Frames, QuorumLink, shake_hands
from ottla.cluster.quorum.raft.voter_view import VoterView
from ottla.common.config.addresses import Address
from ottla.common.runtime.backoff import backoff_delay_ms
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.runtime.waiting import wait_for_event
from ottla.controller.raft.elections import is_majority
from ottla.controller.raft.messages import Message, Resigned, VotersCommitted
from ottla.controller.raft.voters import KnownVoters, VoterSet
from ottla.model.errors import (
    BrokerNotAvailableError,
    OttlaError,
    RequestTimedOutError,
    ThrottlingQuotaExceededError,
)
from ottla.model.ids import BrokerId
from ottla.model.limits import BROKERS_MAX
from ottla.model.metadata_levels import LATEST_LEVEL

LINK_MADE: Final = Event("quorum.link_opened")
LINK_ENDED: Final = Event("quorum.link_closed", Severity.WARNING)
LINK_NOT_MADE: Final = Event("quorum.link_failed", Severity.WARNING)
LINK_REFUSED: Final = Event("quorum.link_rejected", Severity.ERROR)
VOTERS_CHANGED: Final = Event("quorum.voters_changed")

REDIAL_MIN_MS: Final = 50
REDIAL_MAX_MS: Final = 500
"""A peer that returns is linked within this; a call to a closed port costs next to nothing."""

REVERSE_DIAL_MS: Final = 500
"""How long a voter waits, at least, for a peer with a larger id to connect first."""

_PASSING: Final = (BrokerNotAvailableError, RequestTimedOutError)

Listener = Callable[[frozenset[BrokerId]], None]
"""Called with the peers that are linked, on the event loop."""


class _CalledItselfError(BrokerNotAvailableError):
    """A bootstrap server is this broker, as when all brokers have the same list."""


class LinkedNode(Protocol):
    """Receives links and messages, on the event loop: the :class:`RaftDriver`."""

    def connected(self, peer: BrokerId, link: int) -> None:
        """Learn of a new link. It replaces the peer's previous one; numbers rise."""

    def disconnected(self, peer: BrokerId, link: int) -> None:
        """Learn of a link's end."""

    def receive(self, peer: BrokerId, link: int, message: Message) -> bool:
        """Take a message; false if there is no room, and then the link ends."""


class QuorumLinks:
    """All links of one node. Used on one event loop, but for :meth:`send`."""

    def __init__(
        self,
        *,
        node_id: BrokerId,
        voters: VoterView,
        incarnation_id: bytes,
        directory_id: bytes,
        identity: Callable[[], QuorumIdentity],
        dial: Callable[[Address], Awaitable[Frames]],
        receiver: LinkedNode,
        draw: Callable[[], float],
        copied_from: bytes = b"",
        is_copy: bool = False,
    ) -> None:
        """Be node ``node_id``, and keep ``voters`` up to date.

        ``identity`` is asked at each handshake. ``dial`` calls an address and need not wait for an
        answer. ``draw`` gives random numbers in [0, 1). ``copied_from`` is the directory that ours
        is a copy of.
        ``is_copy``: it has become one since this broker ran last, or others may be copies as well.
        """
        self._node_id = node_id
        self._voters = voters
        self._dialled: set[BrokerId] = set()
        self._changed = asyncio.Event()
        self._incarnation_id = incarnation_id
        self._directory_id = directory_id
        self._copied_from = copied_from
        self._is_copy = is_copy
        self._identity = identity
        self._dial = dial
        self._receiver = receiver
        self._draw = draw
        self._loop = asyncio.get_running_loop()
        self._numbers = count(1)
        self._links: dict[BrokerId, QuorumLink] = {}
        self._greetings: dict[BrokerId, Hello] = {}
        self._refused: dict[BrokerId, RejectedVoter] = {}
        self._copy_refused = asyncio.Event()
        self._listeners: list[Listener] = []
        self._logged: dict[BrokerId | None, str] = {}
        self._checked: QuorumIdentity | None = None
        self._identity_known = asyncio.Event()
        self._closed = False
        self.resigned_term: int | None = None
        """The last term whose leader announced that it resigned."""
        # Written by the Raft thread, read by the event loop. What the engine lets be under way to
        # a peer bounds it.
        self._noted: deque[tuple[BrokerId, Message] | KnownVoters] = deque()
        self._woken = False
        self._announced = voters.known
        self._last_report: VoterSet | None = None

    # --- What others ask ---

    @property
    def present(self) -> frozenset[BrokerId]:
        """The peers that there is a link with now."""
        return frozenset(self._links)

    @property
    def greetings(self) -> Mapping[BrokerId, Hello]:
        """The greeting of each peer's last link, even if that has ended."""
        return self._greetings

    @property
    def voters(self) -> frozenset[BrokerId]:
        """The latest voters."""
        return self._voters.ids

    @property
    def committed_voters(self) -> frozenset[BrokerId]:
        """The voters that are known to be committed."""
        return self._voters.known.committed.ids

    def address_of(self, broker_id: BrokerId) -> Address | None:
        """Return where other brokers reach a broker."""
        return self._voters.address_of(broker_id)

    def linked_directory(self, broker_id: BrokerId) -> bytes | None:
        """Return the data directory of a linked broker; ``None`` without a link."""
        link = self._links.get(broker_id)
        return None if link is None else link.peer.directory_id

    @property
    def refused(self) -> Mapping[BrokerId, RejectedVoter]:
        """The voters that asked for a link without the directory that the cluster knows."""
        return self._refused

    async def wait_copy_refused(self) -> None:
        """Wait until a voter with a copy of its directory is refused; it keeps trying."""
        self._copy_refused.clear()
        await self._copy_refused.wait()

    def subscribe(self, listener: Listener) -> None:
        """Call ``listener`` whenever :attr:`present` or :attr:`voters` changes."""
        self._listeners.append(listener)

    # --- For the engine ---

    def send(self, peer: BrokerId, message: Message) -> None:
        """See :class:`~ottla.controller.raft.transport.Transport`. Called on the Raft thread."""
        self._note((peer, message))

    def voters_changed(self, known: KnownVoters) -> None:
        """Take the engine's sets of voters. Called on the Raft thread."""
        if known != self._announced:
            self._announced = known
            self._note(known)

    def _note(self, noted: tuple[BrokerId, Message] | KnownVoters) -> None:
        self._noted.append(noted)
        # The loop lowers the flag before it looks: a message is seen, or wakes it again.
        if not self._woken:
            self._woken = True
            self._loop.call_soon_threadsafe(self._distribute)

    def _distribute(self) -> None:
        self._woken = False
        while self._noted:
            noted = self._noted.popleft()
            if isinstance(noted, KnownVoters):
                self._adopt(noted)
            elif (link := self._links.get(noted[0])) is not None:
                link.send(noted[1])

    def _adopt(self, known: KnownVoters) -> None:
        added = known.latest.ids - self._voters.ids
        if known.committed.index > self._voters.known.committed.index:
            emit(VOTERS_CHANGED, voters=sorted(known.committed.ids), index=known.committed.index)
        self._voters.update(known)
        if self._is_unadmitted_copy:
            for peer in sorted(added & self._links.keys()):
                self._links[peer].end(_became_voter(peer))
        self._check_links()
        self._notify_listeners()

    # --- Start and end ---

    async def run(self) -> None:
        """Call those that this node is to call, and keep calling, until cancelled."""
        await self._identity_known.wait()
        async with asyncio.TaskGroup() as group:
            for address in self._voters.bootstrap_servers:
                group.create_task(self._keep_looking(address))
            while True:
                for peer in sorted(self._voters.possible_ids - self._dialled):
                    if self._is_to_dial(peer):
                        self._dialled.add(peer)
                        group.create_task(self._keep_linked(peer))
                await self._changed.wait()

    async def accept(self, frames: Frames, check_identity: Callable[[BrokerId], None]) -> None:
        """Serve an incoming call until its link ends.

        ``check_identity`` raises unless the caller may say that it is a certain broker. Returns if
        the peer ended the link; raises the :exc:`OttlaError` for which it was refused or ended.
        """

        def check(theirs: Hello) -> None:
            check_identity(theirs.node_id)
            self._check(theirs)
            self._check_caller(theirs.node_id)

        if not await wait_for_event(self._identity_known, HANDSHAKE_TIMEOUT_MS):
            raise BrokerNotAvailableError(f"broker {self._node_id} is starting")
        link = await self._begin(frames, None, check, is_incoming=True)
        await self._carry(link)

    def identity_changed(self) -> None:
        """End the links that the newest image does not allow; to be called with every image.

        No links are made before the first call: a voter could be accepted that is known to have
        lost its data. Costs nothing if the identity is the same.
        """
        self._identity_known.set()
        known = self._identity()
        if known == self._checked:
            return
        self._checked = known
        self._check_links()
        if (report := self._report()) != self._last_report and report is not None:
            self._last_report = report
            for link in self._links.values():
                link.send(VotersCommitted(report))

    def close(self) -> None:
        """End all links and make no more, so that the peers notice at once."""
        self._closed = True
        for link in list(self._links.values()):
            link.end(self._closing())

    # --- Calling ---

    def _is_to_dial(self, peer: BrokerId) -> bool:
        if peer == self._node_id or peer not in self._voters.possible_ids:
            return False
        voters = self._voters
        may_not_call = not voters.known.latest.is_founding or bool(voters.bootstrap_servers)
        return self._dials_first(peer) or may_not_call or not self._reaches_majority()

    def _reaches_majority(self) -> bool:
        voters = self._voters.ids
        return is_majority(len(voters & {self._node_id, *self._links}), len(voters))

    def _dials_first(self, peer: BrokerId) -> bool:
        return peer < self._node_id or self._node_id not in self._voters.ids

    async def _keep_linked(self, peer: BrokerId) -> None:
        failures = 0
        while not self._closed and self._is_to_dial(peer):
            if peer in self._links:
                await self._changed.wait()
                continue
            if not self._dials_first(peer):
                await asyncio.sleep(REVERSE_DIAL_MS * (1 + self._draw()) / 1000)
                if peer in self._links or not self._is_to_dial(peer):
                    continue
            addresses = self._voters.addresses_of(peer)
            was_linked = bool(addresses) and await self._call(
                addresses[failures % len(addresses)], peer
            )
            await self._pause(0 if was_linked else failures)
            failures = 0 if was_linked else failures + 1
        self._dialled.remove(peer)

    async def _keep_looking(self, address: Address) -> None:
        """Ask a bootstrap server for the voters whenever too few of ours are reached."""
        failures = 0
        while not self._closed:
            if self._voters.ids:  # those come first
                await asyncio.sleep(REVERSE_DIAL_MS * (1 + self._draw()) / 1000)
            if self._reaches_majority():
                await self._changed.wait()
                continue
            failures = 0 if await self._call(address, None) else failures + 1
            await self._pause(failures)

    async def _call(self, address: Address, peer: BrokerId | None) -> bool:
        """Carry a link until it ends; return whether there was one."""
        frames = await self._dial(address)
        link = None
        try:
            link = await self._begin(frames, peer, partial(self._check, expected=peer))
            await self._carry(link)
        except OttlaError:
            pass  # it was logged; the link is made again, or tried again
        finally:
            frames.close()
        return link is not None

    async def _pause(self, failures: int) -> None:
        pause_ms = backoff_delay_ms(failures, REDIAL_MIN_MS, REDIAL_MAX_MS)
        await asyncio.sleep(pause_ms * (1 + self._draw()) / 2000)

    # --- One link ---

    async def _begin(
        self,
        frames: Frames,
        expected: BrokerId | None,
        check: Callable[[Hello], None],
        *,
        is_incoming: bool = False,
    ) -> QuorumLink:
        """Shake hands; the link that is returned is present and must be carried at once."""
        claimed, offered = expected, None

        def note_claim_and_check(theirs: Hello) -> None:
            nonlocal claimed, offered
            if expected is None:
                claimed = theirs.node_id
            if (theirs.node_id, theirs.incarnation_id) == (self._node_id, self._incarnation_id):
                raise _CalledItselfError(f"broker {self._node_id} has called itself")
            check(theirs)
            offered = theirs.committed_voters

        ours = self._hello(expected)
        try:
            theirs = await shake_hands(frames, ours, note_claim_and_check)
            if self._closed:
                raise self._closing()
            self._check(theirs, is_repeated=True)  # the voters may have changed meanwhile
            if self._is_unadmitted_copy and theirs.node_id in self._voters.ids - ours.voters:
                raise _became_voter(theirs.node_id)
        except OttlaError as error:
            self._report_not_made(claimed, error)
            if offered is not None and not self._voters.ids:
                # A rejected voter calls the others too, so that the controller can readmit it.
                self._voters.offered = offered
                self._wake()
            raise
        link = QuorumLink(frames, peer=theirs, number=next(self._numbers), is_incoming=is_incoming)
        if self._is_duplicate(link):
            raise BrokerNotAvailableError(f"broker {theirs.node_id} is already linked")
        self._present(link)
        if (report := self._report()) != ours.committed_voters and report is not None:
            link.send(VotersCommitted(report))
        return link

    def _is_duplicate(self, link: QuorumLink) -> bool:
        """Whether both sides have called, and the smaller id's call is the later one."""
        peer, present = link.peer, self._links.get(link.peer.node_id)
        return (
            present is not None
            and present.peer.incarnation_id == peer.incarnation_id
            and present.is_incoming != link.is_incoming
            and present.is_incoming == (peer.node_id > self._node_id)
        )

    def _present(self, link: QuorumLink) -> None:
        peer = link.peer.node_id
        replaced = self._links.get(peer)
        self._links[peer] = link
        if len(self._greetings) > BROKERS_MAX:
            self._greetings = {each: present.peer for each, present in self._links.items()}
        self._greetings[peer] = link.peer
        self._refused.pop(peer, None)
        self._logged.pop(peer, None)
        emit(LINK_MADE, broker_id=peer, link=link.number)
        if link.peer.committed_voters is not None:
            # First, so that a leader whose voters are out of date sends nothing.
            self._receive(peer, link.number, VotersCommitted(link.peer.committed_voters))
        self._receiver.connected(peer, link.number)
        if replaced is None:
            self._notify_listeners()
        else:
            replaced.end(BrokerNotAvailableError(f"broker {peer} has opened a new link"))

    async def _carry(self, link: QuorumLink) -> None:
        peer, number = link.peer.node_id, link.number
        reason = "the peer closed the link"
        try:
            await link.run(partial(self._receive, peer, number))
        except OttlaError as error:
            reason = str(error)
            raise
        finally:
            self._receiver.disconnected(peer, number)
            if self._links.get(peer) is link:
                del self._links[peer]
                self._voters.reported.pop(peer, None)
                emit(LINK_ENDED, broker_id=peer, link=number, reason=reason)
                self._notify_listeners()

    def _receive(self, peer: BrokerId, link: int, message: Message) -> bool:
        if isinstance(message, Resigned):
            self.resigned_term = message.term
        elif isinstance(message, VotersCommitted) and peer in self._links:
            self._voters.reported[peer] = message.voters
        return self._receiver.receive(peer, link, message)

    # --- Who may have one ---

    def _report(self) -> VoterSet | None:
        """Return the voters with their addresses; ``None`` while peers may not understand them."""
        offered = self._hello(None).committed_voters
        return None if offered is None else self._voters.committed_to_report(offered.cluster_id)

    def _hello(self, expected: BrokerId | None) -> Hello:
        identity, latest = self._identity(), self._voters.known.latest
        cluster_id = identity.cluster_id or latest.cluster_id
        offers_voters = latest.voters and cluster_id and (identity.is_migrated or latest.cluster_id)
        return Hello(
            node_id=self._node_id,
            peer_id=expected,
            cluster_id=cluster_id,
            voters=latest.ids,
            voters_index=latest.index,
            committed_voters=self._voters.committed_to_offer(cluster_id) if offers_voters else None,
            directory_id=self._directory_id,
            incarnation_id=self._incarnation_id,
            known_directory_id=identity.voters.get(self._node_id, b""),
            metadata_offset=identity.metadata_offset,
            copied_from=self._copied_from,
            metadata_level=LATEST_LEVEL,
        )

    @property
    def _is_unadmitted_copy(self) -> bool:
        return bool(self._copied_from) and not self._hello(None).is_known_to_itself

    def _check_links(self) -> None:
        for link in list(self._links.values()):
            try:
                self._check(link.peer, is_repeated=True)
            except OttlaError as error:
                link.end(error)

    def _check(
        self, theirs: Hello, expected: BrokerId | None = None, *, is_repeated: bool = False
    ) -> None:
        try:
            check_hello(
                theirs,
                ours=self._hello(expected),
                known=self._identity(),
                latest=self._voters.known.latest,
                is_copy=self._is_copy,
                is_repeated=is_repeated,
            )
        except VoterLostDirectoryError as error:
            is_copy = isinstance(error, VoterHasCopyError)
            self._refused[theirs.node_id] = RejectedVoter(
                theirs.directory_id, str(error), is_copy=is_copy
            )
            if is_copy:
                self._copy_refused.set()
            raise

    def _check_caller(self, caller: BrokerId) -> None:
        if caller not in self._links and len(self._links) >= BROKERS_MAX:
            raise ThrottlingQuotaExceededError(
                f"the limit of {BROKERS_MAX} linked brokers is reached"
            )

    def _closing(self) -> BrokerNotAvailableError:
        return BrokerNotAvailableError(f"broker {self._node_id} is stopping")

    # --- Listeners and the log ---

    def _notify_listeners(self) -> None:
        self._wake()
        present = self.present
        for listener in self._listeners:
            listener(present)

    def _wake(self) -> None:
        changed, self._changed = self._changed, asyncio.Event()
        changed.set()

    def _report_not_made(self, peer: BrokerId | None, error: OttlaError) -> None:
        """Log what is wrong with a peer, if that has changed."""
        reason = str(error)
        if (
            self._closed
            or isinstance(error, _CalledItselfError)
            or self._logged.get(peer) == reason
        ):
            return
        if len(self._logged) >= BROKERS_MAX:
            self._logged.clear()
        self._logged[peer] = reason
        event = LINK_NOT_MADE if isinstance(error, _PASSING) else LINK_REFUSED
        emit(event, broker_id=peer, code=error.name, reason=reason)


def _became_voter(peer: BrokerId) -> BrokerNotAvailableError:
    """An observer accepts a copy of a voter's directory, so it must check again before it votes."""
    return BrokerNotAvailableError(f"broker {peer} has become a voter")
