"""A broker whose certificate ends says so, wherever its operator looks."""

import asyncio
import os
import urllib.request
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.error import HTTPError

import pytest

from ottla.broker.certificate_watch import CertificateWatch, read_validities
from ottla.broker.lifecycle import Broker
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.runtime.system_clock import SystemClock
from ottla.common.security.certificate_files import CertificateFiles
from ottla.common.security.certificates import Authority
from ottla.common.security.expiry import DAY_MS, CertificateValidity
from tests.cluster.world import until


def settings(directory: Path, *, days_ago: int) -> dict[str, str]:
    """Return those of a broker whose certificate was made so long ago, for a year."""
    authority = Authority.create(
        "authority", days=365, now=lambda: datetime.now(UTC) - timedelta(days=days_ago)
    )
    credential = authority.issue("broker-0", days=365, hosts=["127.0.0.1"])
    (directory / "broker-0.pem").write_bytes(credential.certificate)
    (directory / "broker-0-key.pem").write_bytes(credential.key)
    return {
        "grpc.listen": "127.0.0.1:0",
        "http.listen": "127.0.0.1:0",
        "listeners": "",
        "log.dir": str(directory / "data"),
        "log.ephemeral": "true",
        "ssl.certificate.location": str(directory / "broker-0.pem"),
        "ssl.key.location": str(directory / "broker-0-key.pem"),
    }


@pytest.fixture
async def ended(tmp_path: Path) -> AsyncIterator[Broker]:
    broker = Broker(broker_config(settings(tmp_path, days_ago=366)))
    await broker.start()
    yield broker
    await broker.stop()


async def get(broker: Broker, path: str) -> str:
    def read() -> str:
        try:
            with urllib.request.urlopen(f"http://{broker.http_address}{path}") as answer:
                return f"{answer.status} {answer.read().decode()}"
        except HTTPError as error:
            with error:
                return f"{error.code} {error.read().decode()}"

    return await asyncio.to_thread(read)


async def test_broker_with_a_certificate_that_has_ended_is_not_ready(ended: Broker) -> None:
    answer = await get(ended, "/readyz")

    assert (answer[:3], "broker-0.pem expired on" in answer) == ("503", True)


async def test_end_is_in_the_log(ended: Broker, caplog: pytest.LogCaptureFixture) -> None:
    def is_said() -> bool:
        said = [*caplog.get_records("setup"), *caplog.get_records("call")]
        return "tls.certificate_expired" in {record.getMessage() for record in said}

    assert ended.http_address
    await until(is_said)


@pytest.mark.extended
async def test_end_is_a_metric(ended: Broker) -> None:
    page = await get(ended, "/metrics")

    assert "ottla_certificate_end_timestamp_seconds{file=" in page


def test_end_is_looked_for_when_it_comes() -> None:
    now_ms = SystemClock().wall_ms()
    in_an_hour = CertificateValidity(Path("/c.pem"), 0, now_ms + 3_600_000)

    assert CertificateWatch([in_an_hour], SystemClock()).look() <= 3_600_000
    assert CertificateWatch([], SystemClock()).look() == DAY_MS


async def test_renewed_certificate_ends_the_warning_and_is_announced_once(tmp_path):
    files = CertificateFiles(broker_config(settings(tmp_path, days_ago=366)).tls)
    renewals = asyncio.Queue()
    watch = CertificateWatch(
        read_validities(files), SystemClock(), files=files, renewed=lambda: renewals.put(None)
    )
    assert watch.why_useless() is not None
    settings(tmp_path, days_ago=0)
    os.utime(files.tls.certificate, (1, 1))  # both versions may be written in one tick

    assert [await watch.reload() for _ in range(2)] == [True, False]

    assert (watch.why_useless(), renewals.qsize()) == (None, 1)
