"""A workload records the outcome of each record, and waits for acknowledgements."""

import time

import pytest

from ottla.model.errors import InvalidConfigError
from simulation.checks.guarantees import Outcome
from tests.client.conftest import cluster  # noqa: F401 -- a fixture
from tests.client.fake_broker import Refusal
from tests.support.workload import Workload

INVALID_TIMESTAMP = Refusal(32)


def workload_on(fake):
    return Workload(fake.bootstrap, partitions=1, replication_factor=1, producers=1, consumers=0)


async def test_wait_returns_the_time_until_the_next_acknowledgement(cluster):  # noqa: F811
    async with workload_on(cluster) as workload:
        moment_s = time.monotonic()
        silence_s = await workload.wait_acknowledged(after_s=moment_s, timeout_s=30)

    assert silence_s == workload.history.acknowledged_at_s[0] - moment_s


async def test_wait_times_out_without_an_acknowledgement(cluster):  # noqa: F811
    cluster.acks_flow.clear()
    async with workload_on(cluster) as workload:
        with pytest.raises(TimeoutError):
            await workload.wait_acknowledged(after_s=0, timeout_s=0.02)
        cluster.acks_flow.set()


async def test_impossible_timeout_is_rejected_at_the_start(cluster):  # noqa: F811
    with pytest.raises(InvalidConfigError, match="delivery_timeout_ms is 1,"):
        async with Workload(cluster.bootstrap, replication_factor=1, delivery_timeout_ms=1):
            pass


@pytest.mark.extended
async def test_rejected_record_is_recorded_as_refused(cluster):  # noqa: F811
    cluster.plan = iter([INVALID_TIMESTAMP])
    async with workload_on(cluster) as workload:
        await workload.wait_acknowledged(after_s=0, timeout_s=30)
        findings = await workload.finish()

    assert workload.history.sent[0].outcome is Outcome.REFUSED
    assert findings.is_clean
