"""Writing and reading records.

A measurement is a context manager that provides one round as a function. It prepares its topic
before the first round, and checks it after the last.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from benchmarks.interfaces.inputs import Tally
from benchmarks.interfaces.site import LEAD_IN_S, Site, check_equal
from benchmarks.load.programs import Figures

Round = Callable[[], Figures]

_PYTHON_CLIENTS: Final = {
    "client": "ottla",
    "blocking": "blocking",
    "aiokafka": "aiokafka",
    "confluent": "confluent",
}
PYTHON_LOAD: Final = "benchmarks.interfaces.python_clients"


@contextmanager
def writing(
    site: Site, via: str, *, seconds: float, clients: int = 1, tasks: int = 1, batch: int = 1
) -> Iterator[Round]:
    """Clients that each wait for a batch before they send the next. Python's are processes."""
    written = Tally()
    flags = {"batch": batch, "seconds": seconds * site.run.scale}

    def one_round() -> Figures:
        nonlocal written
        if client := _PYTHON_CLIENTS.get(via):
            python = {"client": client, "processes": clients, "tasks": tasks, "lead-in": LEAD_IN_S}
            figures = site.python_load(
                PYTHON_LOAD, topic, via, work="write", input=site.run.input_file, **python, **flags
            )
        else:
            figures = site.go_load(topic, "write", via, clients=clients, **flags)
        written = written.plus(Tally.reported(figures))
        return {
            "records/s": figures["records/s"] * batch,
            "ms": figures["p50"],
            "brokers us": figures["brokers us"] / batch,
        }

    with site.topic() as topic:
        yield one_round
        site.check_stored(topic, written)


@contextmanager
def reading(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """A new client without a group reads a whole topic."""

    def one_round() -> Figures:
        before_s = site.brokers_s()
        if client := _PYTHON_CLIENTS.get(via):
            flags = {"work": "read", "client": client, "records": stored.records}
            figures = site.python_load(PYTHON_LOAD, topic, via, **flags)
        else:
            figures = site.go_load(topic, "read", via)
        check_equal(stored, Tally.reported(figures))
        brokers_us = (site.brokers_s() - before_s) * 1e6 / stored.records
        return timed(stored.records, figures["elapsed s"]) | {"brokers us": brokers_us}

    stored = Tally.of(site.run.records(records))
    with site.backlog(site.run.records(records)) as topic:
        yield one_round


def timed(records: int, elapsed_s: float) -> Figures:
    """Return the figures of a round that handles so many records."""
    return {"records/s": records / elapsed_s, "ms": elapsed_s * 1e3}
