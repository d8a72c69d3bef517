"""A collector on loopback: takes spans by OTLP, over HTTP and over gRPC, and keeps them."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

import grpc
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.proto.trace.v1.trace_pb2 import Span


class Received(NamedTuple):
    span: Span
    attributes: dict[str, object]
    """Its own, and those of its process."""


class Receiver:
    def __init__(self) -> None:
        self.http = self.grpc = ""
        self.spans: list[Received] = []
        self._changed = threading.Condition()

    def Export(self, request, context=None):  # noqa: N802
        with self._changed:
            self.spans += [
                Received(span, _values([*process.resource.attributes, *span.attributes]))
                for process in request.resource_spans
                for scope in process.scope_spans
                for span in scope.spans
            ]
            self._changed.notify_all()
        return trace_service_pb2.ExportTraceServiceResponse()

    def wait_for(self, name: str) -> Received:
        """Return the first span of that name."""
        with self._changed:
            found = self._changed.wait_for(
                lambda: [each for each in self.spans if each.span.name == name], timeout=30
            )
        assert found, f"no {name!r} among {[each.span.name for each in self.spans]}"
        return found[0]


def _values(pairs) -> dict[str, object]:
    return {each.key: getattr(each.value, each.value.WhichOneof("value")) for each in pairs}


@contextmanager
def receiving() -> Iterator[Receiver]:
    receiver = Receiver()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            assert self.path == "/v1/traces"
            body = self.rfile.read(int(self.headers["Content-Length"]))
            receiver.Export(trace_service_pb2.ExportTraceServiceRequest.FromString(body))
            self.send_response_only(200)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as http, ThreadPoolExecutor(2) as threads:
        server = grpc.server(threads)
        trace_service_pb2_grpc.add_TraceServiceServicer_to_server(receiver, server)
        receiver.grpc = f"http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        receiver.http = f"http://127.0.0.1:{http.server_port}"
        server.start()
        threads.submit(http.serve_forever)
        try:
            yield receiver
        finally:
            http.shutdown()
            server.stop(None).wait()
