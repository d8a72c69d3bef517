"""The worker's login goes to the registry that its brokers advertise, and to no other."""

import base64
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from ottla.common.schemas.codec.framing import prefix_of
from ottla.tools.connect.loaders import REGISTRY
from ottla.tools.loading.decoding import Decoder
from ottla.tools.loading.messages import Record, Start

KAFKA = {"sasl.jaas.config": r'a.ScramLoginModule required username="connect" password="a\"b";'}
RECORD = Record("t", 0, 0, 0, None, prefix_of(1) + b"\2", {})


@pytest.fixture
def registry():
    logins = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            logins.append(self.headers["Authorization"])
            content = rb'{"schema": "\"int\""}'
            self.send_response(200)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"127.0.0.1:{server.server_port}", logins
        server.shutdown()
        thread.join()


def test_cluster_registry_gets_the_login(registry):
    address, logins = registry
    Decoder(Start(config={}, kafka=KAFKA, advertised_registries=[address])).row(RECORD)

    assert logins == ["Basic " + base64.b64encode(b'connect:a"b').decode()]


def test_other_registry_does_not(registry):
    address, logins = registry
    Decoder(Start(config={REGISTRY: f"http://{address}"}, kafka=KAFKA)).row(RECORD)

    assert logins == [None]
