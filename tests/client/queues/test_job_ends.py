"""A client that has taken jobs from their queue ends their results, also after an outage."""

import asyncio

import pytest

from ottla.client import Admin, Keys
from ottla.client.admin.job_ends import EndReporter
from ottla.client.admin.session import session_of
from ottla.client.result_records import Ending, ResultAddress, ending_of
from ottla.common.erasing.origins import Origin
from tests.support.polling import until

pytestmark = [pytest.mark.integration, pytest.mark.faults]


async def test_result_of_a_cancelled_job_is_ended_after_an_outage(ottla_broker, caplog):
    address, ending = ResultAddress("shop---states", "7", None, False), Ending("cancelled", "why")  # noqa: FBT003
    limits = {"request_timeout_ms": 2000, "connect_timeout_ms": 2000}
    async with (
        Admin(ottla_broker.grpc, **limits) as admin,
        EndReporter(session_of(admin)) as reporter,
    ):
        await reporter.add(
            "emails", Origin(topic="emails", key=None), b"", [address.header()], ending
        )
        ottla_broker.kill()
        flushing = asyncio.create_task(reporter.flush())
        await until(lambda: "ended tasks" in caplog.text, interval_s=0.05)
        await asyncio.to_thread(ottla_broker.start)
        await flushing

    assert not reporter.has_failed
    async with Keys(address.topic, ottla_broker.grpc) as keys:
        assert ending_of(await keys.get(b"7")) == ending
