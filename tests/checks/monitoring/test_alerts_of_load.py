"""A flood of requests fires the alert, and ``ottla doctor`` and the console name its client."""

import socket
import struct
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.request import ProxyHandler, build_opener

import pytest

from ottla.common.wire.api_keys import ApiKey
from tests.checks.monitoring.brokers import broker_of
from tests.support.commands import run_ottla

pytestmark = [pytest.mark.monitoring, pytest.mark.timeout(120)]


@contextmanager
def flooding(port, client_id):
    request = struct.pack(">hhih", ApiKey.API_VERSIONS, 0, 1, len(client_id)) + client_id
    requests, stopped = (struct.pack(">i", len(request)) + request) * 1_000, threading.Event()

    def flood():
        with socket.create_connection(("127.0.0.1", port), 30) as peer, peer.makefile("rb") as file:
            while not stopped.is_set():
                peer.sendall(requests)
                size = int.from_bytes(file.read(4))
                file.read(1_000 * (size + 4) - 4)

    with ThreadPoolExecutor(4) as threads:
        floods = [threads.submit(flood) for _ in range(4)]
        try:
            yield
        finally:
            stopped.set()
    for each in floods:
        each.result()


def test_flood_saturates_a_broker_until_it_ends(jobs, tmp_path):
    job = jobs["busy"]
    with broker_of(job, tmp_path) as broker:
        job.wait_for('ottla_broker_is_saturated{job="$job"} == 0')
        with flooding(broker.kafka_port, b"<flood>"):
            job.wait_firing("OttlaBrokerSaturated")
            report = run_ottla("doctor", "--bootstrap", broker.grpc_address, status=None).stdout
            with build_opener(ProxyHandler({})).open(f"{broker.http_url}/brokers") as response:
                page = response.read().decode()
        job.wait_quiet("OttlaBrokerSaturated")

    assert "Costliest clients: '<flood>'" in report
    assert "note: Broker 0 is saturated" in report
    assert "saturated" in page
    assert "&lt;flood&gt;" in page
