"""Decides whether records that a follower must truncate may have been acknowledged.

A leader that a clean election chose has every committed record, so what it lacks was never
acknowledged with ``acks=all``. The follower discards that, unless the leader may lack more:

* The records precede an unclean election. Whether this replica was in sync does not matter,
  because it may have more than the one that was elected.
* The replica is *uncounted* (:mod:`ottla.controller.elections`): the leader was elected from the
  reports of others, after an unclean stop. With write caching, that stop may have lost records.
  Otherwise only a disk that lost synced data can have, so the copy is a precaution.
"""

from enum import Enum

from ottla.model.ids import NO_UNCLEAN_EPOCH, LeaderEpoch


class LossRisk(Enum):
    """Whether the records may have been committed."""

    NONE = "none"
    """The records were not committed, and are discarded."""
    REMOTE = "remote"
    """The records were committed only if the leader's disk has lost synced data. They are kept."""
    REAL = "real"
    """The records may have been committed. They are kept, and reported to the operator."""


def loss_risk(
    last_epoch: LeaderEpoch, *, unclean_epoch: LeaderEpoch, is_uncounted: bool, write_caching: bool
) -> LossRisk:
    """Return the risk of truncating a log whose last record has ``last_epoch``."""
    if unclean_epoch != NO_UNCLEAN_EPOCH and last_epoch < unclean_epoch:
        return LossRisk.REAL
    if not is_uncounted:
        return LossRisk.NONE
    return LossRisk.REAL if write_caching else LossRisk.REMOTE
