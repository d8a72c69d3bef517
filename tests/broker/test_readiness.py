"""A broker with a full disk is ready only if a load balancer would have no other address."""

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from ottla.broker.probes import Probes
from ottla.cluster.api.gate import Gate
from ottla.cluster.replicas.partitions.data_directory import DataDirectory
from ottla.model.errors import DiskFullError


@pytest.mark.parametrize(
    ("is_full", "peers", "is_ready"), [(False, {2}, True), (True, {2}, False), (True, set(), True)]
)
async def test_a_full_broker_is_ready_unless_another_has_space(is_full, peers, is_ready):
    gate, directory = Gate(), DataDirectory(Path("/data"))
    certificates = SimpleNamespace(watch=SimpleNamespace(why_useless=lambda: None))
    probes = Probes(gate, directory, certificates, asyncio.get_running_loop().create_future())
    probes.serving_peers = lambda: peers
    gate.open()
    if is_full:
        directory.fail(DiskFullError("the disk is full"))

    assert (probes.readiness() is None) == is_ready
