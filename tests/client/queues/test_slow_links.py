"""Large tasks, results and records cross a link on which they outlast the timeouts of attempts."""

import asyncio
import os
import threading
from concurrent.futures import Future

import pytest
from celery import Celery

from ottla.celery.publisher import close_publishers
from ottla.client import Consumer, Producer, slow_links
from ottla.client.addresses import Address
from tests.client.transports.links import Link
from tests.support.repository import ROOT
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(150)]


@pytest.fixture
def link():
    """It runs in a thread, and leads to the broker once that has a port."""
    started, ending = Future(), threading.Event()

    async def serve():
        async with Link(0) as link:
            started.set_result(link)
            await asyncio.to_thread(ending.wait)

    thread = threading.Thread(target=lambda: asyncio.run(serve()))
    thread.start()
    yield started.result()
    ending.set()
    thread.join()
    slow_links.acquit(Address("127.0.0.1", started.result().port))


@pytest.fixture
def ottla_settings(link):
    return {"grpc.advertised": f"127.0.0.1:{link.port}"}


@pytest.fixture
def address(link, ottla_broker):
    link.target_port = int(ottla_broker.grpc.rpartition(":")[2])
    return f"127.0.0.1:{link.port}"


@pytest.fixture
def app(address, tmp_path, request):
    """An application and its worker, which are both behind the link."""
    urls = {"broker": f"ottla://{address}", "backend": request.param or f"ottla://{address}"}
    environment = {name.upper(): url for name, url in urls.items()} | {"PYTHONPATH": str(ROOT)}
    worker = "-m", "celery", "-A", "tests.celery.celery_app", "worker", "-c", "1"
    with Celery(**urls, set_as_current=False) as app, running(tmp_path, *worker, **environment):
        assert app.send_task("echo", ["ready"]).get(timeout=60) == "ready"
        yield app
    close_publishers()


@pytest.mark.parametrize("app", [None], indirect=True)
@pytest.mark.parametrize("direction", ["up", "down"])
def test_large_task_runs_and_returns_its_argument(link, app, direction):
    getattr(link, direction).bytes_per_s = 50_000
    text = os.urandom(300_000).hex()

    assert app.send_task("echo", [text]).get(timeout=90) == text


@pytest.mark.parametrize("app", [None, "rpc://"], indirect=True)
def test_result_of_megabytes_arrives(link, app):
    link.up.bytes_per_s = link.down.bytes_per_s = 200_000

    assert len(app.send_task("text", [3_500_000]).get(timeout=120)) == 3_500_000


async def test_record_outlasts_the_request_timeout_of_producer_and_consumer(link, address):
    link.up.bytes_per_s = link.down.bytes_per_s = 100_000
    value, options = os.urandom(900_000), {"bootstrap_servers": address, "request_timeout_ms": 4000}

    async with Producer(**options, delivery_timeout_ms=60_000) as producer:
        await producer.send_and_wait("large", value)
    async with Consumer("large", auto_offset_reset="earliest", **options) as consumer:
        assert (await consumer.getone()).value == value
