"""Whatever happens to a consumer group, no partition has two owners, and quiet brings balance."""

import pytest

from tests.coordinator.consumer_walk import Walk
from tests.support.seeds import seeds


@pytest.mark.parametrize("seed", seeds(8, quick=2))
def test_partitions_have_one_owner_throughout_and_a_fair_one_in_the_end(seed: int) -> None:
    walk = Walk(seed)
    for _ in range(3):
        for _ in range(40):
            walk.step()
        walk.settle()
        walk.check_quiet()
