"""Brokers that share a machine do not each count all its memory and free space."""

from pathlib import Path

import pytest

from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.cluster.replicas.partitions.spare_space import kept_bytes
from ottla.common.runtime.memory import memory_budget, memory_limit_bytes, share_memory


@pytest.mark.parametrize("brokers", [1, 2, 6])
@pytest.mark.parametrize("free_bytes", [0, 700, 1_000, 99_999])
def test_brokers_together_offer_the_free_space_once_and_keep_a_reserve_each(brokers, free_bytes):
    directory = DataDirectory(
        Path("data"), space=lambda: (free_bytes, 100_000), reserve_bytes=100, brokers=brokers
    )

    spare_bytes = max(0, free_bytes - kept_bytes(100 * brokers))
    assert directory.spare.available_bytes() == spare_bytes // brokers


def test_memory_budget_is_a_share_of_the_limit():
    memory_budget()
    try:
        share_memory(4)
        assert memory_budget().limit_bytes == memory_limit_bytes() // 4
    finally:
        share_memory(1)
