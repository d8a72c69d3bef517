"""The transport interface between quorum nodes.

A *link* connects two nodes and carries messages both ways. Each implementation, over gRPC or in a
simulation, guarantees:

1. **In order, at most once.** Messages in one direction of a link arrive in the order sent, without
   duplicates. Messages are lost only when a link ends.
2. **A link ends as a whole.** If one direction breaks, both ends are notified, though not at the
   same time. Messages in flight are lost.
3. **Links are numbered.** Each end gives its links to a peer increasing numbers. A new link
   replaces the old one, and :class:`Links` drops messages that still arrive on the old one.
4. **Sending neither waits nor raises.** The queue is bounded; a message that does not fit ends the
   link.
5. **The sender is authenticated**: the peer's id comes from its certificate, not from its message,
   and both ends belong to one cluster. A voter has the data directory that the cluster knows.
6. **A message that cannot be decoded ends the link.** Messages are validated on construction.
7. All events reach the engine on its own thread.

All messages are sent through :class:`OutgoingMessages`, which syncs the journal first, with one
fdatasync for all messages of a tick.
"""

from typing import Final, Protocol

from ottla.controller.raft.journal import Journal
from ottla.controller.raft.messages import Message
from ottla.model.ids import BrokerId

RAFT_OUTBOX_MESSAGES_MAX: Final = 1_000
"""Raft messages that may wait for the journal to be synced. At this bound the journal is synced at
once.
"""


class Transport(Protocol):
    """The sending half of a node's links; the receiving half calls the engine."""

    def send(self, peer: BrokerId, message: Message) -> None:
        """Queue a message on the peer's present link, or drop it if there is none.

        Neither waits nor raises. A message that does not fit into the queue ends the link, which
        is reported later like any other end.
        """


class Receiver(Protocol):
    """The receiving half: what a node receives by its links, on the thread that runs it."""

    def connected(self, peer: BrokerId, link: int) -> None:
        """Note that a link to a peer, voter or observer, has been made."""

    def disconnected(self, peer: BrokerId, link: int) -> None:
        """Note that a link has ended."""

    def receive(self, peer: BrokerId, link: int, message: Message) -> None:
        """Take a message that arrived on a link; one of an earlier link is dropped."""


class Links:
    """The present link of each peer."""

    def __init__(self) -> None:
        """Know of no link."""
        self._present: dict[BrokerId, int] = {}

    def begin(self, peer: BrokerId, link: int) -> bool:
        """Note a new link; return whether it replaces one whose end was not reported."""
        replaces = peer in self._present
        assert link > self._present.get(peer, -1), f"link {link} of {peer} is not a new one"
        self._present[peer] = link
        return replaces

    def end(self, peer: BrokerId, link: int) -> bool:
        """Note the end of a link; return whether it was the present one."""
        if not self.is_present(peer, link):
            return False
        del self._present[peer]
        return True

    def is_present(self, peer: BrokerId, link: int) -> bool:
        """Whether messages of this link count."""
        return self._present.get(peer) == link


class OutgoingMessages:
    """Messages that wait until their contents are durable."""

    def __init__(self, transport: Transport, journal: Journal) -> None:
        """Send through ``transport`` what ``journal`` has made durable."""
        self._transport = transport
        self._journal = journal
        self._messages: list[tuple[BrokerId, Message]] = []

    def send(self, peer: BrokerId, message: Message) -> None:
        """Queue a message for the next :meth:`flush`, which is now if too many wait."""
        self._messages.append((peer, message))
        if len(self._messages) >= RAFT_OUTBOX_MESSAGES_MAX:
            self.flush()

    def flush(self) -> None:
        """Sync the journal, then send everything in order. Waits for the disk."""
        if not self._messages:
            return
        self._journal.sync()
        messages, self._messages = self._messages, []
        for peer, message in messages:
            self._transport.send(peer, message)
