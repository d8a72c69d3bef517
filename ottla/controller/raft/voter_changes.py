"""The rules for changing the voters while the quorum runs.

1. A change adds or removes one voter, so any majorities of the old and the new set overlap.
2. The leader has committed an entry of its own term. Otherwise an uncommitted change of an earlier
   leader could still win, and two sets that differ by two voters would both be in use.
3. No earlier change is uncommitted, for the same reason.
4. A new voter has caught up, and a majority of the new set responds. Otherwise the change could
   not commit, and would stop the quorum.
5. A set counts from when it is appended, and the previous one counts again if it is truncated
   (:class:`~ottla.controller.raft.voters.VoterHistory`).
6. So a change commits by a majority of the new set.
7. A node follows a leader and votes for a candidate that its own set lacks, and votes even if that
   set lacks the node itself: the set may be out of date (:mod:`following`, :mod:`elections`).

This module checks the first four. A leader does not remove itself, because pysyncobj always counts
it: it resigns, and its successor removes it.

Source: Ongaro's dissertation, chapter 4, and his correction of 2015 for rule 2.
"""

from collections.abc import Collection

from ottla.controller.raft.elections import is_majority
from ottla.controller.raft.journal import Journal
from ottla.controller.raft.leading import Leading
from ottla.controller.raft.state import RaftState
from ottla.model.errors import InvalidRequestError, ThrottlingQuotaExceededError
from ottla.model.ids import BrokerId


class VoterChangeRules:
    """Decides whether a leader may append a set of voters now."""

    def __init__(self, raft: RaftState, journal: Journal, leading: Leading) -> None:
        """Make the rules for one node."""
        self._raft = raft
        self._journal = journal
        self._leading = leading

    def check(self, voters: frozenset[BrokerId]) -> None:
        """Check a change to ``voters``.

        Raises:
            ThrottlingQuotaExceededError: a retry may soon succeed.
            InvalidRequestError: it will not.
        """
        self._check_own_term_is_committed()
        self._check_no_change_is_pending()
        self._check_one_difference(voters)
        self._check_availability(voters)

    def _check_one_difference(self, voters: frozenset[BrokerId]) -> None:
        if len(voters ^ self._raft.voters) != 1:
            raise InvalidRequestError(
                f"the voters cannot change from {_listed(self._raft.voters)} to "
                f"{_listed(voters)}; add or remove one voter at a time"
            )

    def _check_own_term_is_committed(self) -> None:
        if self._journal.term_at(self._journal.commit_index) != self._raft.term:
            raise ThrottlingQuotaExceededError(
                "the controller has not committed an entry since its election; retry shortly"
            )

    def _check_no_change_is_pending(self) -> None:
        latest = self._journal.latest_voters
        if latest is not None and latest.index > self._journal.commit_index:
            raise ThrottlingQuotaExceededError(
                f"the change to the voters {_listed(latest.ids)} is not committed; retry shortly"
            )

    def _check_availability(self, voters: frozenset[BrokerId]) -> None:
        raft, leading = self._raft, self._leading
        others = voters - {raft.node_id}
        unreachable = others.difference(raft.connected)
        if not is_majority(len(voters - unreachable), len(voters)):
            raise InvalidRequestError(
                f"the voters {_listed(voters)} would have no running majority, because the "
                f"controller cannot reach {_brokers(unreachable)}; start the missing brokers, or "
                "remove them from the voters first"
            )
        for added in others - raft.voters:
            if not leading.has_caught_up(added):
                raise ThrottlingQuotaExceededError(
                    f"broker {added} has not caught up with the metadata log; retry shortly"
                )
        silent = {each for each in others if not leading.is_responsive(each)}
        if not is_majority(len(voters - silent), len(voters)):
            raise ThrottlingQuotaExceededError(
                f"the voters {_listed(voters)} would have no responsive majority, because the "
                f"controller has no recent response from {_brokers(silent)}; retry shortly"
            )


def _listed(brokers: Collection[BrokerId]) -> str:
    return ", ".join(map(str, sorted(brokers)))


def _brokers(brokers: Collection[BrokerId]) -> str:
    return f"{'broker' if len(brokers) == 1 else 'brokers'} {_listed(brokers)}"
