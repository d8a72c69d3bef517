"""A small schema registry over real HTTP, which can fail on demand. It checks no compatibility."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote, urlsplit

from ottla.common.schemas.codec.framing import prefix_of
from ottla.model.cluster_identity import CLUSTER_ID_HEADER, is_misdirected, misdirection

USER = {
    "type": "record",
    "name": "User",
    "fields": [{"name": "name", "type": "string"}, {"name": "age", "type": "int"}],
}
ANN = prefix_of(1) + b"\6ann\x3c"
"""A record of the first schema that is added, if that is ``USER``: Ann is 30."""


class Subjects:
    """The registry's contents and routes, without a server."""

    def __init__(self):
        self.cluster_id = "fake"
        self.schemas = []
        self.subjects = {}

    def add(self, subject, schema, kind="AVRO", references=()):
        text = schema if isinstance(schema, str) else json.dumps(schema)
        document = {"schema": text, "schemaType": kind, "references": list(references)}
        if document not in self.schemas:
            self.schemas.append(document)
        schema_id = self.schemas.index(document) + 1
        if schema_id not in self.subjects.setdefault(subject, []):
            self.subjects[subject].append(schema_id)
        return schema_id

    def respond(self, method, path, body):  # noqa: PLR0911
        match method, [unquote(each) for each in path.split("/")[1:]]:
            case "GET", ["subjects"]:
                return list(self.subjects)
            case "GET", ["schemas", "ids", number] if int(number) <= len(self.schemas):
                return self.schemas[int(number) - 1]
            case "GET", ["schemas", "ids", number, "versions"]:
                return [
                    {"subject": subject, "version": ids.index(int(number)) + 1}
                    for subject, ids in self.subjects.items()
                    if int(number) in ids
                ]
            case "GET", ["subjects", subject, "versions"] if subject in self.subjects:
                return list(range(1, len(self.subjects[subject]) + 1))
            case "GET", ["subjects", subject, "versions", version] if subject in self.subjects:
                count = len(self.subjects[subject])
                return self._version(subject, count if version == "latest" else int(version))
            case "POST", ["subjects", subject, "versions"]:
                given = body["schema"], body["schemaType"], body["references"]
                return {"id": self.add(subject, *given)}
            case "POST", ["subjects", subject]:
                for version, schema_id in enumerate(self.subjects.get(subject, ()), start=1):
                    if self.schemas[schema_id - 1] == body:
                        return self._version(subject, version)
        return None

    def _version(self, subject, version):
        if version > len(self.subjects[subject]):
            return None
        schema_id = self.subjects[subject][version - 1]
        place = {"subject": subject, "version": version, "id": schema_id}
        return {**place, **self.schemas[schema_id - 1]}


class FakeRegistry(Subjects):
    def __init__(self, tls=None):
        super().__init__()
        self.requests = []
        """Method, path and Authorization header."""
        self.failure = None
        """The status and the JSON or bytes of every response; a status of 0 disconnects."""
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
        self._server.registry = self
        self._server.handle_error = lambda *_: None
        if tls is not None:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self._server.server_port}"

    def __enter__(self):
        threading.Thread(target=self._server.serve_forever, args=(0.002,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._server.server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        registry = self.server.registry
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        registry.requests.append((self.command, self.path, self.headers.get("Authorization")))
        meant = self.headers.get(CLUSTER_ID_HEADER, "")
        if (failure := registry.failure) is not None:
            status, document = failure
        elif is_misdirected(meant=meant, reached=registry.cluster_id):
            message = misdirection(meant=meant, reached=registry.cluster_id)
            status, document = 421, {"error_code": 421, "message": message}
        elif (document := registry.respond(self.command, urlsplit(self.path).path, body)) is None:
            status, document = 404, {"error_code": 40403, "message": "Schema not found"}
        else:
            status = 200
        if status:
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()
            self.wfile.write(document if type(document) is bytes else json.dumps(document).encode())

    do_POST = do_PUT = do_DELETE = do_GET  # noqa: N815

    def log_message(self, *_):
        pass
