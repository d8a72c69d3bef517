"""Truncated records count as perhaps committed only where the leader may lack such records."""

import pytest

from ottla.replication.loss_risk import LossRisk, loss_risk


@pytest.mark.parametrize(
    ("unclean_epoch", "is_uncounted", "write_caching", "risk"),
    [
        (0, False, False, LossRisk.NONE),
        (0, False, True, LossRisk.NONE),
        (0, True, False, LossRisk.REMOTE),
        (0, True, True, LossRisk.REAL),
        (5, False, False, LossRisk.NONE),
        (5, True, False, LossRisk.REMOTE),
        (6, False, False, LossRisk.REAL),
    ],
)
def test_risk_for_records_of_epoch_5(unclean_epoch, is_uncounted, write_caching, risk):
    assert risk is loss_risk(
        5, unclean_epoch=unclean_epoch, is_uncounted=is_uncounted, write_caching=write_caching
    )
