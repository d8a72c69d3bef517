"""Finds where a follower's log diverges from its leader's, by leader epoch (KIP-320, KIP-279).

A follower sends its log end and the epoch of its last record. No two leaders
have the same epoch, so if both logs have records of that epoch, they are the same up to the end of
the shorter of the two. The leader looks up where that epoch ended in its own log::

    leader     [0 epoch 3][20 epoch 5         ][60 epoch 6 ..
    follower   [0 epoch 3][20 epoch 5 .. 40)              no divergence: continue from 40
    follower   [0 epoch 3][20 epoch 5 ............. 70)   epoch 5 ended at 60: truncate there
    follower   [0 epoch 3][20 epoch 4 ... 30)             the leader has no epoch 4, and the one
                                                          before it ended at 20: truncate there

A leader has no entry for its own epoch until it writes in it, and none for earlier epochs whose
records it never received. Its latest known epoch then ends at its log end, even for a follower
whose last epoch is later: both logs share everything below that offset.
"""

from ottla.model.errors import OffsetOutOfRangeError
from ottla.model.ids import LeaderEpoch, Offset
from ottla.storage.log.leader_epochs import EpochEnd, LeaderEpochs
from ottla.storage.log.log import PartitionLog


def divergence(
    log: PartitionLog,
    *,
    fetch_offset: Offset,
    last_fetched_epoch: LeaderEpoch | None,
    may_have_diverged: bool = False,
) -> EpochEnd | None:
    """Compare the leader's ``log`` with that of a follower, which ends at ``fetch_offset``.

    ``last_fetched_epoch`` is the epoch of the follower's last record, or ``None`` if it has none.
    Returns ``None`` if the follower may continue from there. Otherwise returns our largest epoch
    that is not above the follower's last one, and its end offset; the follower must truncate and
    retry.

    An empty log cannot be compared. If it ``may_have_diverged`` in an unclean election, the records
    that it has deleted may not be ours, so it must not start after our start.

    Raises:
        OffsetOutOfRangeError: the follower's log ends before ours begins, or an empty one lies
            beyond our end. It has to begin at our log start.
    """
    start_offset, end_offset = log.log_start_offset, log.log_end_offset
    empty_max = start_offset if may_have_diverged else end_offset
    if fetch_offset < start_offset or (last_fetched_epoch is None and fetch_offset > empty_max):
        raise OffsetOutOfRangeError(
            f"a follower's log of {log.topic_partition} ends at {fetch_offset}, but the leader's "
            f"log covers {start_offset} to {end_offset}; restart from the leader's log start "
            "offset"
        )
    if last_fetched_epoch is None:
        return None
    return epoch_divergence(log.leader_epochs, end_offset, fetch_offset, last_fetched_epoch)


def epoch_divergence(
    epochs: LeaderEpochs, end_offset: Offset, fetch_offset: Offset, last_fetched_epoch: LeaderEpoch
) -> EpochEnd | None:
    """Compare as :func:`divergence` does, with a log that ``epochs`` wrote up to ``end_offset``."""
    latest = epochs.latest
    if latest is None:
        # Nothing is left of what was written here. Below our start nothing is compared any more.
        ours = EpochEnd(last_fetched_epoch, end_offset)
    elif last_fetched_epoch > latest.epoch:
        ours = EpochEnd(latest.epoch, end_offset)
    else:
        found = epochs.end_offset_for(last_fetched_epoch, end_offset)
        assert found is not None, (last_fetched_epoch, latest)
        ours = found
    if ours.epoch == last_fetched_epoch and fetch_offset <= ours.end_offset:
        return None
    return ours
