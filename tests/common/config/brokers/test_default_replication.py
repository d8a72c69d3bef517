"""Brokers that are started by hand replicate new topics as those of ``ottla up`` do."""

import pytest

from tests.common.config.brokers.test_listeners import configured


def voters(count):
    return {"controller.quorum.voters": ",".join(f"{n}@host-{n}:7092" for n in range(count))}


@pytest.mark.parametrize(("count", "expected"), [(1, 1), (3, 3), (5, 3)])
def test_default_replication_factor_follows_the_voters(count, expected):
    assert configured(voters(count)).topics.replication_factor == expected


def test_configured_replication_factor_applies():
    values = {**voters(3), "default.replication.factor": "2"}

    assert configured(values).topics.replication_factor == 2
