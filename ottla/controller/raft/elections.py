"""Raft elections: votes, pre-votes and leader stickiness.

pysyncobj runs the candidate's side: when its timer expires, it increments the term and votes for
itself. We add three rules:

* **Votes are attributed.** A majority is a set of voters, not a number of messages.
* **Pre-vote** (dissertation, 9.6). Before it increments its term, a node asks whether it would win.
  So a node that was isolated, or whose log is behind, does not disrupt the others when it returns.
* **Stickiness** (dissertation, 4.2.3). A voter ignores candidates if it has heard from a leader
  within the minimum election timeout. So does a leader that has heard from a majority in that time.

A candidate counts only the votes of its own set of voters. Any node responds to any candidate,
because its own set may be out of date: it may not know yet that either of them is a voter.

A quorum of one voter wins both rounds at its first tick.

In some cases a voter campaigns before the election timeout. The following rules affect only *when*
a node requests votes. They do not affect the responses, and therefore not safety:

* **A closed link is a signal.** When its link to the leader closes, a voter is no longer bound to
  that leader, and campaigns at a random time within the *campaign delay*. Voters that still hear
  from the leader keep ignoring it. A voter without a leader campaigns just as soon once it is
  connected to a majority, so a starting cluster elects a leader at once.
* **Pre-votes are cheap,** so a voter that lost one retries soon. It may have been too early: the
  others had not yet noticed their closed links, or a later candidate has a log that is behind ours.
* **A voter that supports another waits** long enough for that one to win. So two nodes that request
  pre-votes at almost the same time seldom split the real vote; if they do, they retry soon.

Every request gets a response, unless stickiness ignores it. The response carries the voter's term,
so that a candidate with an old term catches up and retries.
"""

from collections.abc import Callable

from msgspec import Struct, field

from ottla.controller.raft.consensus import Role
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.messages import Message, Resigned, VoteRequest, VoteResponse
from ottla.controller.raft.state import RaftState
from ottla.model.ids import BrokerId

Send = Callable[[BrokerId, Message], None]
"""Say something to a peer; it leaves after the journal has been synced, or is lost."""


def is_majority(some: int, voters: int) -> bool:
    """Whether any two groups of ``some`` out of ``voters`` have a member in common."""
    return 2 * some > voters


class Ballot(Struct):
    """The votes for one campaign."""

    campaign_term: int
    granted_by: set[BrokerId] = field(default_factory=set)


class Elections:
    """The voter's rules, and the pre-vote of the candidate."""

    def __init__(
        self, raft: RaftState, journal: Journal, *, leader_lease_ms: int, send: Send
    ) -> None:
        """Make the rules for one node; ``leader_lease_ms`` is the shortest election timeout."""
        self._raft = raft
        self._journal = journal
        self._leader_lease_ms = leader_lease_ms
        self._send = send
        self._leader_contact_ms: int | None = None
        self._trial: Ballot | None = None
        self._trial_won = False
        self._ballot = Ballot(0)

    # --- The candidate ---

    def campaign_if_due(self) -> None:
        """Ask for pre-votes when the election timer has run out. Call before pysyncobj's tick.

        Once a majority would vote for this node the timer is left expired, and pysyncobj's tick
        holds the election.
        """
        raft = self._raft
        if self._trial_won or not self._may_campaign() or not raft.election_due:
            self._trial_won = False
            return
        raft.hold_election_back()
        self._trial = Ballot(raft.term + 1)
        self._count_trial_vote(raft.node_id, raft.term + 1)
        for voter in sorted(raft.voters - {raft.node_id}):
            self._request_vote(voter, raft.term + 1, pre_vote=True)

    def request_vote(self, voter: BrokerId) -> None:
        """Ask for a vote in the present term, which this node has just entered as a candidate."""
        self._request_vote(voter, self._raft.term, pre_vote=False)

    def on_vote_response(self, voter: BrokerId, response: VoteResponse) -> None:
        """Count a vote, or learn that the term is over."""
        raft = self._raft
        if response.term > raft.term:
            raft.adopt_term(response.term)
        elif voter in raft.voters and response.granted:
            if response.pre_vote:
                self._count_trial_vote(voter, response.campaign_term)
            elif self._is_about_our_candidacy(response):
                self._count_vote(voter)
        elif self._is_about_our_candidacy(response):
            raft.bring_election_forward()

    def note_leader_contact(self) -> None:
        """Note that the leader of the present term spoke: no campaign, and no votes for others."""
        self._leader_contact_ms = self._raft.now_ms()
        self._trial = None
        self._trial_won = False

    def voters_changed(self) -> None:
        """Forget the votes that were counted by the previous set."""
        self._trial = None
        self._trial_won = False
        self._ballot = Ballot(0)

    def leader_active_within(self, milliseconds: int) -> bool:
        """Whether the leader, another node, has spoken so recently on a link that is there."""
        heard_at_ms = self._leader_contact_ms
        return heard_at_ms is not None and self._raft.now_ms() - heard_at_ms < milliseconds

    def connected(self) -> None:
        """Ask soon if no leader is known and a majority, this node included, is linked."""
        raft = self._raft
        linked = 1 + len(raft.voters.intersection(raft.connected))
        if raft.leader is None and self._may_campaign() and is_majority(linked, len(raft.voters)):
            raft.bring_election_forward()

    def disconnected(self, peer: BrokerId) -> None:
        """Ask soon if it was the leader; until it speaks again we are not bound to it."""
        if peer != self._raft.leader:
            return
        self._leader_contact_ms = None
        if self._may_campaign():
            self._raft.bring_election_forward()

    def on_resigned(self, peer: BrokerId, notice: Resigned) -> None:
        """Treat a leader that has resigned like one whose link has closed."""
        if notice.term == self._raft.term:
            self.disconnected(peer)

    # --- The voter ---

    def on_vote_request(self, candidate: BrokerId, request: VoteRequest) -> None:
        """Answer a candidate, or ignore it while a leader is alive."""
        raft = self._raft
        if self._leader_is_alive():
            return
        if request.pre_vote:
            granted = request.campaign_term > raft.term and self._log_is_current(request)
            if granted and not self._trial_won:
                raft.hold_election_back()
        else:
            granted = self._vote(candidate, request)
        response = VoteResponse(
            term=raft.term,
            campaign_term=request.campaign_term,
            pre_vote=request.pre_vote,
            granted=granted,
        )
        self._send(candidate, response)

    def _vote(self, candidate: BrokerId, request: VoteRequest) -> bool:
        raft = self._raft
        if request.campaign_term > raft.term:
            raft.adopt_term(request.campaign_term)
        may_vote = (
            request.campaign_term == raft.term
            and raft.role in (Role.FOLLOWER, Role.OBSERVER)
            and self._journal.voted_for in (None, candidate)
            and self._log_is_current(request)
        )
        if may_vote:
            raft.vote_for(candidate)
            raft.restart_election_timer()
        return may_vote

    def _log_is_current(self, request: VoteRequest) -> bool:
        """Whether the candidate's log is at least as far as ours (paper, 5.4.1)."""
        ours = (self._journal.last_term, self._journal.last_index)
        return (request.last_log_term, request.last_log_index) >= ours

    def _leader_is_alive(self) -> bool:
        raft = self._raft
        if raft.role is Role.LEADER:
            return raft.majority_active_within(self._leader_lease_ms)
        return raft.leader is not None and self.leader_active_within(self._leader_lease_ms)

    def _may_campaign(self) -> bool:
        return self._raft.role in (Role.FOLLOWER, Role.CANDIDATE)

    # --- Counting ---

    def _is_about_our_candidacy(self, response: VoteResponse) -> bool:
        return (
            not response.pre_vote
            and self._raft.role is Role.CANDIDATE
            and response.campaign_term == self._raft.term
        )

    def _request_vote(self, voter: BrokerId, campaign_term: int, *, pre_vote: bool) -> None:
        request = VoteRequest(
            campaign_term=campaign_term,
            last_log_index=self._journal.last_index,
            last_log_term=self._journal.last_term,
            pre_vote=pre_vote,
        )
        self._send(voter, request)

    def _count_trial_vote(self, voter: BrokerId, campaign_term: int) -> None:
        if self._trial is None or campaign_term != self._trial.campaign_term:
            return
        if campaign_term != self._raft.term + 1:
            return  # it was about a term that has come without us
        self._trial.granted_by.add(voter)
        if is_majority(len(self._trial.granted_by), len(self._raft.voters)):
            self._trial = None
            self._trial_won = True
            self._raft.expire_election_timer()

    def _count_vote(self, voter: BrokerId) -> None:
        if self._ballot.campaign_term != self._raft.term:
            self._ballot = Ballot(self._raft.term, {self._raft.node_id})
        self._ballot.granted_by.add(voter)
        if is_majority(len(self._ballot.granted_by), len(self._raft.voters)):
            self._raft.become_leader()
