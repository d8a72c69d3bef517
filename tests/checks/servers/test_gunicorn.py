"""Workers of gunicorn send with the clients that they inherit, and each record is stored once."""

import socket
import urllib.request

import pytest

from ottla.client import TopicPartition
from ottla.client.blocking import Consumer
from tests.checks.servers.web_servers import running

pytestmark = [pytest.mark.integration, pytest.mark.smoke]

APPLICATION = """
import json, os
from ottla.client.blocking import Producer

producer = Producer(**json.loads(os.environ["CONNECTION"]))
producer.send_and_wait("requests", b"/loading", partition=0)

def wsgi(request, start_response):
    producer.send_and_wait("requests", request["PATH_INFO"].encode(), partition=0)
    start_response("200 OK", [])
    return []
"""


def test_workers_send_with_a_producer_that_was_used_before_the_fork(ottla_broker, tmp_path):
    (tmp_path / "shop.py").write_text(APPLICATION)
    paths = [f"/{number}" for number in range(10)]
    with socket.create_server(("127.0.0.1", 0)) as listener:
        descriptor, port = listener.fileno(), listener.getsockname()[1]
        command = ["gunicorn", "-b", f"fd://{descriptor}", "-w", "2", "--preload", "shop:wsgi"]
        command += ["--pythonpath", tmp_path]
        connection = {"bootstrap_servers": ottla_broker.grpc}
        with running(command, tmp_path / "server", connection, [descriptor]):
            for path in paths:
                urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=30).close()

    partition = TopicPartition("requests", 0)
    with Consumer("requests", auto_offset_reset="earliest", **connection) as consumer:
        count = consumer.end_offsets([partition])[partition]
        assert [consumer.getone().value.decode() for _ in range(count)] == ["/loading", *paths]
