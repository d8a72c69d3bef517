"""A worker of Kafka Connect as its REST interface shows it, in a thread of the test."""

import json
import re
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

from ottla.tools.connect import loaders


class FakeWorker:
    """Holds connectors; each has one task, which runs unless ``fail`` said why not."""

    def __init__(self, port=0):
        self.configs = {}
        self.states = {}
        self.traces = {}
        self.offsets_forgotten = []
        self.invalid = ""
        self.authorization = None
        """The header that requests need, if any."""
        self.has_plugin = True
        self.findings = {}
        """What Ottla's plugin responds, by the last part of the path."""
        self.positions = [[]]
        """What the plugin reads in another cluster, request by request; the last one remains.

        Text is an error, and a :exc:`TimeoutError` is a cluster that does not respond.
        """
        self.late = Counter()
        """So many requests time out in the worker's own cluster, by method and end of the path."""
        self.copied = None
        self.publications_dropped = []
        self.offsets = []
        self.slot = {"retained_bytes": 1000}
        self.loads = {}
        self.letters = []
        self.snapshot = {"rows": "3", "finished_at_ms": "0"}
        """How a requested snapshot ends, at once."""
        self.busy = 0
        """So many requests are refused, because workers divide their tasks."""
        self._lock = threading.Lock()
        handler = type("Handler", (_Handler,), {"worker": self})
        self._server = ThreadingHTTPServer(("127.0.0.1", port), handler)
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.01,))

    @property
    def url(self):
        return f"http://127.0.0.1:{self._server.server_port}"

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()

    def capture(self, name):
        """Add a running connector for PostgreSQL."""
        self._put(name, {"connector.class": "ottla.connect.PostgresSource"}, 201)

    def add_loader(self, name):
        self.configs[name], self.states[name] = {"connector.class": loaders.CLASS}, "RUNNING"

    def fail(self, name, trace):
        self.traces[name] = trace

    def answer(self, method, path, document):
        with self._lock:
            if self.busy and method != "GET":
                self.busy -= 1
                return 409, {"message": "Cannot complete request momentarily due to rebalance"}
            if self.late[request := f"{method} {path.rpartition('/')[2]}"]:
                self.late[request] -= 1
                return 500, {"message": "Request timed out"}
            return self._answer(method, path, document)

    def _answer(self, method, path, document):  # noqa: C901, PLR0911, PLR0912 -- a table
        if path == "/health":
            return 200, {"status": "healthy"}
        if path == "/connectors?expand=status":
            return 200, {name: {"status": self._status(name)} for name in self.configs}
        if path == "/connectors?expand=status&expand=info":
            return 200, {
                name: {"status": self._status(name), "info": {"config": config}}
                for name, config in self.configs.items()
            }
        if "%2F" in path:
            return 400, {"message": "Ambiguous URI path separator", "url": path, "status": "400"}
        if (method, path) == ("POST", "/connectors"):
            if "initial_state" in document:
                self.states[document["name"]] = document["initial_state"]
            return self._put(document["name"], document["config"], 201)
        if path.startswith("/connector-plugins/"):
            return 200, [{"name": "pin", "type": "PASSWORD"}, {"name": "user", "type": "STRING"}]
        if path.startswith("/ottla/") and self.has_plugin:
            *_, name, route = path.split("/")
            if name == "dead-letters":
                return 200, {"positions": self._letters(route)}
            if method == "DELETE":
                assert self.states[name] == "STOPPED"
                self.publications_dropped.append(name)
            if route in {"partitions", "commits", "shared-history", "occupied-targets"}:
                self.copied = document
                found = self.positions.pop(0) if self.positions[1:] else self.positions[0]
                if isinstance(found, TimeoutError):
                    return 200, {"error": str(found), "retriable": True}
                return 200, {"error" if isinstance(found, str) else "positions": found}
            if route in {"slot", "loads"}:
                return 200, getattr(self, route)
            return 200, {"findings": self.findings.get(route, [])}
        name, _, rest = path.removeprefix("/connectors/").partition("/")
        name = unquote(name)
        if (method, rest) == ("PUT", "config"):
            return self._put(name, document, 200)
        if name not in self.configs:
            return 404, {"message": f"Connector {name} not found"}
        match method, rest:
            case "GET", "status":
                return 200, self._status(name)
            case "GET", "config":
                return 200, {**self.configs[name], "name": name}
            case "PUT", "pause" | "resume" | "stop":
                state = {"pause": "PAUSED", "resume": "RUNNING", "stop": "STOPPED"}[rest]
                self.states[name] = state
                if rest == "stop":
                    self.traces.pop(name, None)
                return 202, None
            case "POST", _ if re.fullmatch(r"(tasks/0/)?restart(\?includeTasks=true)?", rest):
                self.traces.pop(name, None)
                return 204, None
            case "GET", "offsets":
                return 200, {"offsets": self.offsets}
            case "PATCH", "offsets" if self.states[name] == "STOPPED":
                self.offsets = document["offsets"]
                return 200, {"message": "altered"}
            case "DELETE", "offsets":
                self.offsets_forgotten.append(name)
                return 200, {"message": "reset"}
            case "DELETE", "":
                del self.configs[name]
                return 204, None
        return 405, {"message": f"{method} {path}"}

    def _letters(self, action):
        """All are selected, and all that are resent can be loaded."""
        letters = self.letters
        if action in {"resend", "discard"}:
            self.letters, self.loads["dead_letters"] = [], 0
        return [json.dumps(each if action == "list" else each["id"]) for each in letters]

    def _put(self, name, config, status):
        if self.invalid:
            return 400, {
                "message": "Connector configuration is invalid and contains the following 1 "
                f"error(s):\n{self.invalid}\nYou can also find the above list of errors at the "
                "endpoint `/connector-plugins/{connectorType}/config/validate`"
            }
        self.configs[name] = {key: value for key, value in config.items() if key != "name"}
        self.states.setdefault(name, "RUNNING")
        if request := config.get("ottla.snapshot.request"):
            progress = {"request": request, **self.snapshot}
            self.offsets = [{"partition": {"ottla": "snapshot"}, "offset": progress}]
        return status, {"name": name, "config": config}

    def _status(self, name):
        state, trace = self.states[name], self.traces.get(name)
        task = {"id": 0, "state": state, "worker_id": self.url.removeprefix("http://")}
        if trace:
            task |= {"state": "FAILED", "trace": trace}
        return {
            "name": name,
            "type": "source",
            "connector": {"state": state, "worker_id": self.url.removeprefix("http://")},
            "tasks": [] if state == "STOPPED" else [task],
        }


class _Handler(BaseHTTPRequestHandler):
    worker: FakeWorker

    def _serve(self):
        length = int(self.headers.get("Content-Length") or 0)
        document = json.loads(self.rfile.read(length)) if length else None
        status, answer = 401, None
        if self.worker.authorization in (None, self.headers["Authorization"]):
            status, answer = self.worker.answer(self.command, self.path, document)
        content = b"" if answer is None else json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = _serve  # noqa: N815 -- the library's names

    def log_message(self, *_):
        """Say nothing."""
