"""The servers and their variants, as processes that log the outcome of each request."""

import http.client
import itertools
import json
import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from tests.support.repository import ROOT

APPLICATION = "tests.checks.servers.application"

REQUEST_TIMEOUT_S = 30
"""After this, gunicorn would kill the worker."""
START_TIMEOUT_S = 90

_GUNICORN = "gunicorn -b fd://{socket} -w {workers} -t 300"
_UWSGI = "uwsgi --http-socket fd://{socket} --master -p {workers} --need-app -w {app}:wsgi"
COMMANDS = {
    "gunicorn_sync": _GUNICORN + " {app}:wsgi",
    "gunicorn_threads": _GUNICORN + " --threads 8 {app}:wsgi",
    "gunicorn_gevent": _GUNICORN + " -k gevent {app}:wsgi",
    "uwsgi_threads": _UWSGI + " --threads 8",
    "uwsgi_single": _UWSGI,
    "uvicorn": "uvicorn --fd {socket} {app}:asgi",
    "multiprocessing": "python -m tests.checks.servers.forking {socket} {workers}",
}
_PRELOADED_UVICORN = _GUNICORN + " -k uvicorn_worker.UvicornWorker {app}:asgi"

MAIN_WAYS = ("delay", "enqueue", "send_and_wait", "rpc")
RESULT_WAYS = ("stored", "refresh")


@dataclass(frozen=True)
class Case:
    security: str
    server: str
    preloads: bool
    sends_while_loading: bool

    def __str__(self):
        loading = "preload" if self.preloads else "lazy"
        sending = "early" if self.sends_while_loading else "late"
        return f"{self.security}-{self.server}-{loading}-{sending}"

    @property
    def is_concurrent(self):
        return self.server.endswith(("threads", "gevent", "uvicorn"))

    @property
    def workers(self):
        """Two, where they could share what they inherit."""
        return 2 if self.preloads and self.sends_while_loading else 1

    @property
    def ways(self):
        """Under gevent, Django itself has no event loops, nor preloaded database connections."""
        ways = [*MAIN_WAYS, *RESULT_WAYS, "countdown", "run_after", "flush"]
        if self.server != "gunicorn_gevent":
            return [*ways, "on_commit", "aenqueue"]
        return ways if self.preloads else [*ways, "on_commit"]

    def command(self, descriptor):
        is_wrapped = self.server == "uvicorn" and self.preloads  # uvicorn alone cannot preload
        text = _PRELOADED_UVICORN if is_wrapped else COMMANDS[self.server]
        words = text.format(socket=descriptor, workers=self.workers, app=APPLICATION).split()
        if words[0] == "uwsgi":
            return [*words, "-H", sys.prefix, *["--lazy-apps"] * (not self.preloads)]
        return words + ["--preload"] * self.preloads


CASES = [
    Case(*each)
    for each in itertools.product(("plain", "secured"), COMMANDS, (False, True), (False, True))
]


@dataclass(frozen=True)
class Request:
    phase: str
    way: str
    token: str
    outcome: str
    """`ok`, `rejected` with a documented error, `crashed` with another, or `hung`."""
    detail: str = ""
    seconds: float = 0


@contextmanager
def running(command, directory, connection, descriptors=(), **environment):
    """Run a program of this environment, with the Ottla of `$BASE` or of this checkout."""
    directory.mkdir()
    environment |= {
        "CONNECTION": json.dumps(connection),
        "PYTHONPATH": f"{Path(os.environ.get('BASE') or ROOT).resolve()}:{ROOT}",
        "XDG_RUNTIME_DIR": str(directory),  # for gunicorn's control socket
    }
    with (
        (directory / "output").open("wb") as output,
        subprocess.Popen(
            [Path(sys.executable).with_name(command[0]), *command[1:]],
            cwd=directory,
            env=os.environ | environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            pass_fds=descriptors,
            process_group=0,
        ) as process,
    ):
        try:
            yield
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


class Server:
    def __init__(self, case, directory):
        self.case, self.directory = case, directory / str(case)
        self.requests = []
        self._numbers = itertools.count()
        self._address = None

    def start(self, stack, connection):
        ways = MAIN_WAYS + RESULT_WAYS if self.case.sends_while_loading else ()
        early = {way: self._token("loading", way) for way in ways}
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self._address, number = listener.getsockname(), listener.fileno()
            arguments = (self.case.command(number), self.directory, connection, [number])
            stack.enter_context(running(*arguments, SEND_WHILE_LOADING=json.dumps(early)))
        self.request("loading", "health", START_TIMEOUT_S)
        self.requests += [Request("loading", way, token, "ok") for way, token in early.items()]

    def request(self, phase, way, timeout_s=REQUEST_TIMEOUT_S):
        if any(each.outcome == "hung" for each in self.requests):
            return  # this case has failed, and must not delay the others
        token, began_s = self._token(phase, way), time.monotonic()
        try:
            with closing(http.client.HTTPConnection(*self._address, timeout=timeout_s)) as web:
                web.request("GET", f"/{way}/{token}")
                outcome, _, detail = web.getresponse().read().decode().partition(" ")
        except (OSError, http.client.HTTPException) as error:
            outcome, detail = "hung", repr(error)
        seconds = round(time.monotonic() - began_s, 2)
        self.requests.append(Request(phase, way, token, outcome, detail, seconds))
        with (self.directory / "requests").open("a") as log:
            log.write(f"{token} {outcome} {seconds} {detail}\n")

    def _token(self, phase, way):
        return f"{self.case}.{phase}.{way}.{next(self._numbers)}"
