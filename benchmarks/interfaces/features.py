"""Measurements of what is built on records, in the form of :mod:`benchmarks.interfaces.records`."""

import base64
import html
import json
import random
import re
import ssl
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http import HTTPStatus
from http.client import HTTPConnection, HTTPSConnection
from pathlib import Path
from typing import Final

from benchmarks.interfaces.inputs import Tally
from benchmarks.interfaces.records import PYTHON_LOAD, Round, timed
from benchmarks.interfaces.site import LEAD_IN_S, Site, check_equal
from benchmarks.keys import scenarios as key_scenarios
from benchmarks.load import programs
from benchmarks.load.programs import Figures
from benchmarks.load.tool import BenchmarkError
from benchmarks.systems.system import PATIENCE_S
from compat.installation import ROOT
from compat.verdict import NotAvailableError

_KEYS_READ: Final = 1_000
_SEARCHED_TEXT: Final = "needle-7"
_SEARCH_MATCHES: Final = 5
_SMALL_VALUE_BYTES: Final = 200
_STREAMS_PYTHON: Final = ROOT / ".venv-streams" / "bin" / "python"


@contextmanager
def keys(site: Site, _via: str, *, work: str, seconds: float, **clients: int) -> Iterator[Round]:
    """The load of ``make bench-keys``, which checks every revision and every value itself."""

    def one_round() -> Figures:
        flags = {"seconds": seconds * site.run.scale, "lead-in": LEAD_IN_S, **clients}
        figures = programs.run_windowed(topic.command(work, **flags), site.brokers_s)
        return figures | {"ms": figures["p50"]}

    with key_scenarios.key_topic(site.system, _KEYS_READ if work == "read" else 0) as topic:
        yield one_round


@contextmanager
def jobs(site: Site, via: str, *, workers: int, seconds: float) -> Iterator[Round]:
    """The load of the manual's table of queues, which checks that each job runs once."""

    def one_round() -> Figures:
        flags = {"workers": workers, "seconds": seconds * site.run.scale}
        client = "ottla" if via == "client" else "librdkafka"
        with site.topic(1) as topic:
            site.system.configure_group(topic, {"share.auto.offset.reset": "earliest"})
            figures = site.python_load("benchmarks.load.jobs", topic, via, client=client, **flags)
        return figures | {"ms": figures["p50"]}

    yield one_round


@contextmanager
def typed_values(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """A dataclass is sent and read back."""

    def one_round() -> Figures:
        flags = {"form": via, "input": site.run.input_file, "records": records}
        with site.topic() as topic:
            figures = site.python_load("benchmarks.interfaces.typed_load", topic, via, **flags)
        return timed(records, figures["elapsed s"])

    yield one_round


@contextmanager
def stream(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """An application with state copies a topic. Its rate leaves out its start; its time has it."""
    if not _STREAMS_PYTHON.exists():
        raise NotAvailableError("the stream application needs `make setup-streams`")
    program = Path(__file__).with_name("stream_application.py")
    python = [*site.system.python[:-1], str(_STREAMS_PYTHON), "-P"]
    settings, stored = json.dumps(site.librdkafka()), Tally.of(site.run.records(records))
    if site.login:
        site.system.allow_everything()

    def one_round() -> Figures:
        with site.topic() as target:
            arguments = [program, via, settings, source, target, records, site.system.home / target]
            (figures,) = programs.run_rounds([*python, *map(str, arguments)], PATIENCE_S)
            flags = {"work": "read", "client": "confluent", "records": records}
            copied = site.python_load(PYTHON_LOAD, target, "confluent", **flags)
            check_equal(stored, Tally.reported(copied))
        site.system.delete_topics_containing("changelog__")
        return figures

    with site.backlog(site.run.records(records)) as source:
        yield one_round


@contextmanager
def search(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """The console finds a few records with a text, as a browser does: page by page, to the end.

    Each record is a batch of its own, which is the slowest case.
    """

    def one_round() -> Figures:
        began_s, found = time.perf_counter(), 0
        path = f"/topics/{topic}/records?find={_SEARCHED_TEXT}"
        path += "&from=start" if via == "oldest" else ""
        while path:
            page = _console_page(site, path)
            found += page.count("<a data-open ")
            further = re.search(r'href="([^"]+)" data-search', page)
            path = html.unescape(further[1]) if further else ""
        elapsed_s = time.perf_counter() - began_s
        check_equal(_SEARCH_MATCHES, found)
        return timed(records, elapsed_s)

    small = list(site.run.records(records, _SMALL_VALUE_BYTES))
    for number in random.sample(range(records), _SEARCH_MATCHES):
        small[number] = small[number]._replace(headers=[("note", _SEARCHED_TEXT.encode())])
    with site.backlog(small, batch=1) as topic:
        _console_page(site, f"/topics/{topic}")  # it starts the console's process
        yield one_round


def _console_page(site: Site, path: str) -> str:
    address, login, headers = site.addresses("http").split(",")[0], site.login, {}
    if login:
        trust = ssl.create_default_context(cafile=login["ssl.ca.location"])
        connection: HTTPConnection = HTTPSConnection(address, timeout=PATIENCE_S, context=trust)
        user = f"{login['sasl.username']}:{login['sasl.password']}"
        headers["authorization"] = f"Basic {base64.b64encode(user.encode()).decode()}"
    else:
        connection = HTTPConnection(address, timeout=PATIENCE_S)
    with closing(connection):
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        page = response.read().decode()
    if response.status != HTTPStatus.OK:
        raise BenchmarkError(f"the console returned {response.status} for {path}: {page[-2_000:]}")
    return page
