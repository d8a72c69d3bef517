"""Send a web server's log through three brokers to a search engine, and errors to a webhook.

    make demo-logs

Meanwhile a broker and the program that fills the search engine are killed, and the shipper is
restarted. At the end, every line of the log must be found by search, once, and every error must
have raised an alert.
"""

import argparse
import http.client
import json
import signal
import socket
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count
from pathlib import Path
from typing import Any

from opensearchpy import OpenSearch, TransportError, helpers
from servers import EXAMPLE, Server, install, nginx, opensearch, running, shipper

from compat.polling import holds_within
from compat.verdict import NotAvailableError, SetupFailedError, status_of
from ottla.testing.cluster_processes import ClusterProcesses

REQUESTS_A_SECOND = 400
PATIENCE_S = 120
STARTED = time.monotonic()

Request = dict[str, Any]


def say(text: str) -> None:
    """Print a line of progress with the elapsed time."""
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def browse(address: str, seconds: float) -> None:
    """Be the visitors of the web server; one request in fifty fails."""
    connection = http.client.HTTPConnection(address)
    connection.connect()
    end = time.monotonic() + seconds
    for number in count():
        if time.monotonic() > end:
            break
        connection.request("GET", "/broken" if number % 50 == 0 else f"/page/{number}")
        connection.getresponse().read()
        time.sleep(1 / REQUESTS_A_SECOND)
    # nginx logs a request after it has answered; by the time it hangs up, it has.
    connection.sock.shutdown(socket.SHUT_WR)
    connection.sock.recv(1)
    connection.close()


@contextmanager
def webhook() -> Iterator[tuple[str, Counter[str]]]:
    """Receive alerts; yield the address, and how often each request came."""
    alerts: Counter[str] = Counter()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            alerts[json.loads(self.rfile.read(int(self.headers["Content-Length"])))["id"]] += 1
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            """Say nothing."""

    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", alerts
        server.shutdown()


def until(condition: Callable[[], bool], *programs: Server) -> None:
    """Wait for what programs bring about, or until patience ends."""

    def supervise() -> None:
        for program in programs:
            program.supervise()

    holds_within(condition, PATIENCE_S, interval_s=0.5, meanwhile=supervise)


def indexed(search: OpenSearch) -> int:
    """Return how many documents can be found by now."""
    try:
        return int(search.count(index="requests")["count"])
    except TransportError:  # the index is not there yet
        return 0


def found(search: OpenSearch) -> list[Request]:
    """Return every document that a search for all finds."""
    if not search.indices.exists(index="requests"):
        return []
    search.indices.refresh(index="requests")
    return [each["_source"] for each in helpers.scan(search, index="requests", size=5_000)]


def run(directory: Path, cluster: ClusterProcesses, pause_s: float) -> bool:
    """Run it all; return whether everything arrived."""
    home = {"OTTLA_KAFKA_BOOTSTRAP": cluster.kafka_bootstrap, "XDG_DATA_HOME": str(directory)}
    with (
        nginx(directory) as site,
        opensearch(directory) as search_url,
        webhook() as (webhook_url, alerts),
        shipper(directory, cluster.kafka_bootstrap) as rsyslog,
        running(
            sys.executable, EXAMPLE / "search.py", search_url, log=directory / "search.log", **home
        ) as indexer,
        running(
            sys.executable, EXAMPLE / "alerts.py", webhook_url, log=directory / "alerts.log", **home
        ) as alerter,
    ):
        search = OpenSearch(search_url, timeout=PATIENCE_S)
        until(lambda: indexed(search) > 0, indexer, alerter)  # the request that waited for nginx
        say("all parts run; people visit the site")
        browse(site, pause_s)
        say("killing the program that fills the search engine")
        indexer.kill()
        browse(site, pause_s)
        indexer.start()
        say("killing a broker")
        cluster.brokers[1].kill()
        browse(site, pause_s)
        say("restarting rsyslog")
        rsyslog.end()
        browse(site, pause_s / 2)
        rsyslog.start()

        lines = [json.loads(line) for line in (directory / "access.log").read_text().splitlines()]
        errors = {line["id"] for line in lines if line["status"] >= 500}  # noqa: PLR2004
        say(f"{len(lines):,} requests, {len(errors)} errors; waiting until all are found")
        until(lambda: indexed(search) >= len(lines) and alerts.keys() >= errors, indexer, alerter)
        documents = found(search)
    by_id = {document["id"]: document for document in documents}
    missing = [line for line in lines if by_id.get(line["id"]) != line]
    lost = len(missing)
    for line in missing[:5]:
        say(f"missing: {line}")
    silent = len(errors - alerts.keys())
    twice = len(documents) - len(by_id)
    say(f"found {len(documents):,} requests: {lost} are missing, {twice} there twice")
    again = alerts.total() - len(alerts)
    say(f"alerts for {len(alerts)} errors: {silent} are missing, {again} came again")
    if lost or twice or silent:
        for log in ("search.log", "alerts.log", "shipper.log"):
            say(f"the end of {log}:\n{(directory / log).read_text(errors='replace')[-1500:]}")
    return not (lost or twice or silent)


def main() -> int:
    """Run the demonstration; 1 if a request is missing, 77 if it cannot be run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="shorter pauses")
    quick: bool = parser.parse_args().quick
    try:
        install()
        say("starting nginx, rsyslog, three brokers, OpenSearch, and two programs between them")
        with (
            tempfile.TemporaryDirectory(prefix="ottla-logs-") as directory,
            ClusterProcesses(start_timeout_s=120) as cluster,
        ):
            is_right = run(Path(directory), cluster, 2 if quick else 10)
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    except KeyboardInterrupt:
        print("\ndemo-logs: interrupted; what it started is gone", file=sys.stderr)
        return 130
    print("every request is found, once" if is_right else "SOMETHING IS MISSING")
    return 0 if is_right else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # ends all parts, as Ctrl-C does
    sys.exit(main())
