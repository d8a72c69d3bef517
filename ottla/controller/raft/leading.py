"""The leader's side: which entries, or which part of a snapshot, each peer gets next.

Entries are pipelined: a peer's next index advances when entries are *sent*, up to a limit of
unacknowledged bytes, so that a slow peer fills neither its link's queue nor our memory::

            matched          window_start      next_index      end of the log
    ..........|.................|.................|.................|
      equal      known or assumed   in flight         to be sent
                  to be equal       (bounded)

Acknowledgements advance the window and never move the next index back; only a rejection does, to
the position that the peer reports. On a new link, a peer is assumed to have everything, and rejects
the append if it does not. So nothing depends on a response that may have been lost: the next
heartbeat gets one too.

A peer that needs entries which the log no longer has is sent the latest snapshot, one part at a
time, and then the entries after it. Meanwhile a part without data serves as the heartbeat.

Only voters count for committing, which is pysyncobj's loop; observers get the same messages,
but a change of the voters only once it is committed. A voter that had its own uncommitted removal
would neither campaign nor vote for a shorter log, so the others could be left without a leader.
Observers are many and never campaign, so one that has nothing to learn gets every second heartbeat.
"""

from msgspec import Struct

from ottla.controller.raft.consensus import Role
from ottla.controller.raft.elections import Send
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.messages import (
    AppendRequest,
    AppendResponse,
    SnapshotChunk,
    SnapshotResponse,
)
from ottla.controller.raft.settings import RaftSettings
from ottla.controller.raft.snapshots import Snapshot, SnapshotStore
from ottla.controller.raft.state import RaftState
from ottla.model.ids import BrokerId


class Transfer(Struct):
    """A snapshot on its way to one peer. One part at a time is under way."""

    snapshot: Snapshot
    acknowledged_bytes: int = 0


class Progress(Struct):
    """Where one peer is."""

    next_index: int
    """The next entry to send."""
    window_start: int
    """The first entry that counts as under way."""
    transfer: Transfer | None = None
    """The snapshot transfer to the peer, if one is under way. No entries are sent meanwhile."""
    responded_at_ms: int | None = None
    last_heartbeat: tuple[int, int] | None = None
    """The time and the commit index of the last heartbeat that was sent."""

    def restart_at(self, index: int) -> None:
        """Take nothing as under way any more."""
        self.next_index = self.window_start = index


class Leading:
    """What a leader sends, and what it makes of the answers."""

    def __init__(
        self,
        raft: RaftState,
        journal: Journal,
        snapshots: SnapshotStore,
        *,
        settings: RaftSettings,
        send: Send,
    ) -> None:
        """Make the rules for one node; nothing is sent before :meth:`begin`."""
        self._raft = raft
        self._journal = journal
        self._snapshots = snapshots
        self._settings = settings
        self._send = send
        self._peers: dict[BrokerId, Progress] = {}
        self._offered: tuple[int, int, int] | None = None
        """The log's base, commit index and end when all peers were last sent what they lack."""
        self._moved: set[BrokerId] = set()
        """The peers whose progress may have changed since then."""

    def begin(self) -> None:
        """Start a leadership: every peer is hoped to have our whole log."""
        self._peers = {peer: self._hopeful() for peer in self._raft.connected}
        self._offered = None

    def connected(self, peer: BrokerId) -> None:
        """Start over with a peer on a new link; it refuses if something was lost with the old."""
        self._peers[peer] = self._hopeful()
        self._moved.add(peer)

    def disconnected(self, peer: BrokerId) -> None:
        """Forget what is under way to a peer."""
        self._peers.pop(peer, None)
        self._moved.discard(peer)

    def send_heartbeats(self) -> None:
        """Send every peer what it lacks, or else the mere fact that we lead."""
        for peer in self._raft.connected:
            progress = self._peers[peer]
            if not self._send_what_it_lacks(peer, progress) and not self._can_wait(peer, progress):
                self._send_heartbeat(peer, progress)

    def send_entries(self) -> None:
        """Send what peers lack, as far as their windows allow.

        Every response causes a call, so it looks at all peers only if the log has changed.
        """
        journal = self._journal
        log = journal.base_index, journal.commit_index, journal.end_index
        peers = sorted(self._moved) if log == self._offered else self._raft.connected
        self._offered, self._moved = log, set()
        for peer in peers:
            self._send_what_it_lacks(peer, self._peers[peer])

    def is_responsive(self, peer: BrokerId) -> bool:
        """Whether the peer has responded on its current link, within the election timeout."""
        progress = self._peers.get(peer)
        if progress is None or progress.responded_at_ms is None:
            return False
        silent_ms = self._raft.now_ms() - progress.responded_at_ms
        return silent_ms < self._settings.election_timeout_min_ms

    def has_caught_up(self, peer: BrokerId) -> bool:
        """Whether the peer is responsive, and lacks at most what fits in one append."""
        journal = self._journal
        if not self.is_responsive(peer) or self._raft.matched(peer) < journal.base_index:
            return False
        lacking_bytes = journal.bytes_between(self._raft.matched(peer) + 1, journal.end_index)
        return lacking_bytes <= self._settings.append_bytes_max

    # --- Answers ---

    def on_append_response(self, peer: BrokerId, response: AppendResponse) -> None:
        """Learn how far a peer agrees, or that our term is over."""
        progress = self._progress_in(peer, response.term)
        if progress is None:
            return
        raft = self._raft
        next_index = min(response.next_index, self._journal.end_index)
        if response.accepted:
            progress.transfer = None
            raft.set_matched(peer, max(raft.matched(peer), next_index - 1))
            progress.window_start = max(progress.window_start, next_index)
            progress.next_index = max(progress.next_index, next_index)
        elif progress.transfer is None:
            # A peer without entries that it once had does not count for them any more.
            raft.set_matched(peer, min(raft.matched(peer), next_index - 1))
            progress.restart_at(next_index)

    def on_snapshot_response(self, peer: BrokerId, response: SnapshotResponse) -> None:
        """Learn how much of a snapshot has arrived, and send the next part."""
        progress = self._progress_in(peer, response.term)
        if progress is None or progress.transfer is None:
            return
        transfer = progress.transfer
        if response.checksum != transfer.snapshot.checksum:
            return
        # Heartbeats are answered as well: an answer that says nothing new must not send a part
        # again. One that says something else may be of a peer that got a part of the same snapshot
        # from the leader before us, or that found it damaged and dropped it.
        if response.received_bytes == transfer.acknowledged_bytes:
            return
        if response.received_bytes <= len(transfer.snapshot.content):
            transfer.acknowledged_bytes = response.received_bytes
            self._send_part(peer, transfer)

    def _progress_in(self, peer: BrokerId, term: int) -> Progress | None:
        """Return the peer's progress if its answer is of this leadership."""
        raft = self._raft
        if term > raft.term:
            raft.adopt_term(term)
        if raft.role is not Role.LEADER or term != raft.term or peer not in self._peers:
            return None
        raft.note_contact(peer)
        self._moved.add(peer)
        self._peers[peer].responded_at_ms = raft.now_ms()
        return self._peers[peer]

    # --- Sending ---

    def _hopeful(self) -> Progress:
        return Progress(self._journal.end_index, self._journal.end_index)

    def _send_what_it_lacks(self, peer: BrokerId, progress: Progress) -> bool:
        """Send entries, or begin a snapshot. Return whether anything was sent."""
        sent, end_index = False, self._end_index_for(peer)
        while progress.transfer is None and progress.next_index < end_index:
            if progress.next_index <= self._journal.base_index:
                self._begin_transfer(peer, progress)
                return True
            under_way = self._bytes_under_way(progress)
            if under_way and under_way + self._next_bytes(progress) > (
                self._settings.in_flight_bytes_max
            ):
                break
            self._send_append(peer, progress, end_index)
            sent = True
        return sent

    def _end_index_for(self, peer: BrokerId) -> int:
        journal, latest = self._journal, self._journal.latest_voters
        if latest is None or latest.index <= journal.commit_index or peer in self._raft.voters:
            return journal.end_index
        return latest.index

    def _bytes_under_way(self, progress: Progress) -> int:
        start = max(progress.window_start, self._journal.base_index + 1)
        return self._journal.bytes_between(start, progress.next_index)

    def _next_bytes(self, progress: Progress) -> int:
        return self._journal.bytes_between(progress.next_index, progress.next_index + 1)

    def _send_append(self, peer: BrokerId, progress: Progress, end_index: int) -> None:
        start = progress.next_index
        entries = self._journal.batch(start, bytes_max=self._settings.append_bytes_max)
        entries = entries[: end_index - start]
        progress.next_index = start + len(entries)
        request = AppendRequest(
            term=self._raft.term,
            previous_index=start - 1,
            previous_term=self._journal.term_at(start - 1),
            entries=entries,
            commit_index=self._journal.commit_index,
        )
        self._send(peer, request)

    def _can_wait(self, peer: BrokerId, progress: Progress) -> bool:
        """Whether an observer got the previous heartbeat, and this one would say the same."""
        if peer in self._raft.voters or progress.last_heartbeat is None:
            return False
        sent_ms, commit_index = progress.last_heartbeat
        is_recent = self._raft.now_ms() - sent_ms < 1.25 * self._settings.heartbeat_interval_ms
        return is_recent and commit_index == self._journal.commit_index

    def _send_heartbeat(self, peer: BrokerId, progress: Progress) -> None:
        progress.last_heartbeat = self._raft.now_ms(), self._journal.commit_index
        if progress.transfer is not None:
            self._send(peer, self._part(progress.transfer, b""))
            return
        index = max(progress.next_index - 1, self._journal.base_index)
        request = AppendRequest(
            term=self._raft.term,
            previous_index=index,
            previous_term=self._journal.term_at(index),
            entries=(),
            commit_index=self._journal.commit_index,
        )
        self._send(peer, request)

    def _begin_transfer(self, peer: BrokerId, progress: Progress) -> None:
        progress.transfer = Transfer(self._shared_snapshot())
        self._send_part(peer, progress.transfer)

    def _shared_snapshot(self) -> Snapshot:
        """Return the latest snapshot, read once however many peers are sent it."""
        for progress in self._peers.values():
            transfer = progress.transfer
            if transfer is not None and transfer.snapshot.id == self._snapshots.latest:
                return transfer.snapshot
        return self._snapshots.load_to_serve()

    def _send_part(self, peer: BrokerId, transfer: Transfer) -> None:
        start = transfer.acknowledged_bytes
        data = transfer.snapshot.content[start : start + self._settings.snapshot_chunk_bytes]
        self._send(peer, self._part(transfer, data))

    def _part(self, transfer: Transfer, data: bytes) -> SnapshotChunk:
        snapshot = transfer.snapshot
        return SnapshotChunk(
            term=self._raft.term,
            index=snapshot.id.index,
            index_term=snapshot.id.term,
            checksum=snapshot.checksum,
            offset=transfer.acknowledged_bytes,
            total_bytes=len(snapshot.content),
            data=data,
        )
