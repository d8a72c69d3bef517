"""Finds how far offsets that were stored outside a log still mean the same records.

An unclean election, or a leader that has lost the end of its files, gives offsets to other records.
The length of the log does not show that, because it grows again. Its *history* does: the offset at
which each leader epoch began. No two leaders have the same epoch, so two logs that share an epoch
are equal up to where it ends in the shorter of them (KIP-101, KIP-279)::

    stored   [0 epoch 1][50 epoch 2 ..
    log      [0 epoch 1][50 epoch 2 ][80 epoch 5 ..       equal below 80
    log      [0 epoch 1 ..........][70 epoch 3 ..         equal below 50
"""

from collections.abc import Sequence
from typing import Final

from ottla.model.ids import LeaderEpoch, Offset

History = Sequence[tuple[LeaderEpoch, Offset]]
"""The latest leader epochs of a log, each with its first offset, in ascending order."""

NO_DIVERGENCE: Final = Offset(2**63 - 1)


def leader_history(written: History, leader_epoch: LeaderEpoch, log_end_offset: Offset) -> History:
    """Return the epochs that wrote a leader's log, and its own even if that has no records yet."""
    if written and written[-1][0] >= leader_epoch:
        return written
    return (*written, (leader_epoch, log_end_offset))


def history_up_to(leader_epoch: LeaderEpoch) -> History:
    """Return the history of a log of which only the leader epoch is known."""
    return ((leader_epoch, NO_DIVERGENCE),)


def first_divergence(stored: History, log: History) -> Offset:
    """Return the first offset at which ``log`` may have other records than the ``stored`` log had.

    ``log`` is a :func:`leader_history`.
    """
    offset = NO_DIVERGENCE
    for epoch, start_offset in reversed(stored):
        offset = min(offset, next((start for later, start in log if later > epoch), offset))
        # The records of an epoch before the log's first were deleted, and cannot be compared.
        if not log or epoch < log[0][0] or any(epoch == known for known, _ in log):
            break
        offset = min(offset, start_offset)
    return offset
