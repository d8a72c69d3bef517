"""The servers around the cluster, for as long as the demonstration takes.

They come from Debian's packages and Maven, once, into ``.compat`` in the clone.
"""

import os
import subprocess
import time
import urllib.request
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from compat.installation import ensure
from compat.log_shippers import rsyslog
from ottla.testing.broker_process import free_port

EXAMPLE = Path(__file__).resolve().parents[2] / "logs"
PATIENCE_S = 180


class Server:
    """A process that can be killed and started again."""

    def __init__(self, command: Sequence[str | Path], log: Path, **environment: str) -> None:
        self._command, self._log = command, log
        self._environment = {**os.environ, **environment}
        self.start()

    def start(self) -> None:
        """Start it, with its output in the log."""
        with self._log.open("ab") as log:
            self._process = subprocess.Popen(
                self._command, env=self._environment, stdout=log, stderr=log
            )

    def supervise(self) -> None:
        """Start it again if it has ended by itself, as systemd would."""
        if self._process.poll() is not None:
            words = self._log.read_text(errors="replace").strip().rpartition("\n")[2]
            print(f"{self._log.stem} has ended, and is started again: {words}", flush=True)
            self.start()

    def end(self) -> None:
        """Have it end in an orderly way."""
        self._process.terminate()
        try:
            self._process.wait(30)
        except subprocess.TimeoutExpired:
            self.kill()

    def kill(self) -> None:
        """End it at once."""
        self._process.kill()
        self._process.wait()

    def wait(self, url: str) -> None:
        """Wait until an address answers."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                urllib.request.urlopen(url, timeout=5).close()  # noqa: S310 -- on this machine
            except OSError:
                if self._process.poll() is not None or time.monotonic() > deadline:
                    words = self._log.read_text(errors="replace")[-1000:]
                    raise SystemExit(f"{self._command[0]} did not start:\n{words}") from None
                time.sleep(0.1)
            else:
                return


def install() -> None:
    """Fetch the servers that are not there yet."""
    for name in ("nginx", "rsyslog", "opensearch"):
        ensure(name)


@contextmanager
def running(*command: str | Path, log: Path, **environment: str) -> Iterator[Server]:
    """Run a program until the end of the block."""
    server = Server(command, log, **environment)
    try:
        yield server
    finally:
        server.end()


@contextmanager
def nginx(directory: Path) -> Iterator[str]:
    """Run a web server that logs into ``access.log``; yield its address."""
    port = free_port()
    settings = directory / "nginx.conf"
    text = (EXAMPLE / "nginx.conf").read_text()
    settings.write_text(text.replace("/var/log/nginx", str(directory)).replace("8080", str(port)))
    program, log = ensure("nginx") / "usr/sbin/nginx", directory / "nginx.log"
    with running(program, "-p", directory, "-e", log, "-c", settings, log=log) as server:
        server.wait(f"http://127.0.0.1:{port}/ready")
        yield f"127.0.0.1:{port}"


@contextmanager
def shipper(directory: Path, kafka: str) -> Iterator[Server]:
    """Run rsyslog, which sends the web server's log to the topic ``requests``."""
    with running(*rsyslog(directory, kafka), log=directory / "shipper.log") as server:
        yield server


@contextmanager
def opensearch(directory: Path) -> Iterator[str]:
    """Run a search engine; yield its address."""
    port, root = free_port(), ensure("opensearch")
    classes = f"{root}:{root}/jars/*"
    command = ("java", "-Xmx384m", "-XX:TieredStopAtLevel=1", "-cp", classes, "OpenSearchNode")
    home, log = directory / "opensearch", directory / "opensearch.log"
    with running(*command, home, str(port), log=log) as server:
        server.wait(f"http://127.0.0.1:{port}")
        yield f"http://127.0.0.1:{port}"
