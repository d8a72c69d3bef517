"""What the programs beside this share: a broker, and small servers for what Ottla talks to."""

import json
import signal
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

OTTLA = [sys.executable, "-m", "ottla"]
DEFAULTS = {
    "grpc.listen": "127.0.0.1:0",
    "http.listen": "127.0.0.1:0",
    "listeners": "PLAINTEXT://127.0.0.1:0",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "2",
    "transaction.state.log.num.partitions": "2",
}
WITH_RULES = {"authorizer.enable": "true", "super.users": "User:ANONYMOUS"}


@contextmanager
def running(*words):
    """Run a command that serves, and yield its ready line."""
    with subprocess.Popen([*OTTLA, *words], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield json.loads(process.stdout.readline())
        finally:
            process.send_signal(signal.SIGTERM)
        assert process.wait(60) == 0


@contextmanager
def broker(settings=()):
    words = [f"--set={key}={value}" for key, value in (DEFAULTS | dict(settings)).items()]
    with tempfile.TemporaryDirectory() as data:
        with running("broker", "--json", "--data", data, *words) as ready:
            yield ready


@contextmanager
def web_server(respond):
    """Serve ``respond(method, path, headers, body) -> (status, JSON)``; yield the address."""

    class Handler(BaseHTTPRequestHandler):
        def serve(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, document = respond(self.command, self.path, self.headers, body)
            content = json.dumps(document).encode()
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(content)))
            self.send_header("X-Elastic-Product", "Elasticsearch")
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_PUT = do_POST = do_DELETE = serve

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


class ConnectWorker:
    """The REST interface of a Kafka Connect worker whose connectors never fail."""

    def __init__(self):
        self.configs, self.states, self.restarts = {}, {}, 0

    def __call__(self, method, path, headers, body):
        if path == "/connectors?expand=status":
            return 200, {name: {"status": self.status(name)} for name in self.configs}
        if path == "/connectors":
            document = json.loads(body)
            self.configs[document["name"]] = document["config"]
            return 201, document
        name, _, action = path.removeprefix("/connectors/").partition("/")
        if name not in self.configs:
            return 404, {"message": f"no connector {name}"}
        if method == "GET":
            return 200, self.status(name) if action == "status" else self.configs[name]
        if action == "config":
            self.configs[name] = json.loads(body)
        elif action.startswith("restart"):
            self.restarts += 1
        elif method == "PUT":
            self.states[name] = {"pause": "PAUSED", "stop": "STOPPED", "resume": "RUNNING"}[action]
        elif not action:
            del self.configs[name]
        return 200, {}

    def status(self, name):
        state = {"state": self.states.get(name, "RUNNING"), "worker_id": "worker"}
        tasks = [] if state["state"] == "STOPPED" else [{"id": 0, **state}]
        return {"name": name, "type": "source", "connector": state, "tasks": tasks}


def until(condition, seconds=60):
    """Return the first true value of ``condition()``."""
    end = time.monotonic() + seconds
    while not (value := condition()):
        assert time.monotonic() < end, "waited in vain"
        time.sleep(0.05)
    return value


@contextmanager
def raises(kind):
    try:
        yield
    except kind:
        return
    raise AssertionError(f"no {kind}")
