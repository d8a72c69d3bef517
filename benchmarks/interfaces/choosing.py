"""The manual's table for choosing an interface."""

from collections.abc import Sequence
from typing import Final

from benchmarks import machine
from benchmarks.interfaces.catalogue import AIOKAFKA, FRANZ, OTTLA, Entrant
from benchmarks.interfaces.report import COLD, COLD_NOTE, Report
from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.table import markdown
from compat.installation import KAFKA_VERSION

MARKER: Final = "make bench-interfaces DOCS=1"

_METHOD: Final = """\
`make bench-interfaces DOCS=1` measured these figures, in one to three rounds each. The records
have keys, headers, and values of mixed sizes, with an average of 200 bytes. The clients of Kafka's
protocol, gRPC and HTTP are written in Go.

Each of the 64 writers waits for a record's acknowledgement before it sends the next; in Python,
they are tasks that share a producer. In bulk, four clients each send 1,000 records at a time.
One client reads 100,000 records, and its time includes connecting. A command writes or reads
100,000 records, or writes one, and its time includes its start.
"""

_COLUMNS: Final = (
    "one record, ms",
    "64 waiting writers, records/s",
    "bulk writing, records/s",
    "reading, records/s",
)
_LINES: Final = {
    "Kafka's protocol": ("kafka", "lone waiting bulk backlog"),
    "`ottla.client`": ("client", "lone tasks bulk backlog"),
    "`ottla.client.blocking`": ("blocking", "lone - bulk backlog"),
    "gRPC: `Publish`": ("publish", "lone waiting bulk -"),
    "... `PublishStream`": ("stream", "lone waiting bulk -"),
    "... `Subscribe`": ("subscribe", "- - - backlog"),
    "HTTP": ("http", "lone waiting bulk backlog"),
    "`ottla produce` and `consume`": ("command", "produce-one - produce consume"),
    "default Kafka, with franz-go": (FRANZ, "lone waiting bulk backlog"),
    "... with aiokafka": (AIOKAFKA, "lone tasks bulk backlog"),
}
"""An interface of Ottla or a peer, and the workload of each column."""


def section(commit: str, plain: Report, secured: Report) -> str:
    """Return Markdown. Raises :exc:`BenchmarkError` if a figure is missing."""
    lines = [["plain / secured", *_COLUMNS]]
    for title, (who, workloads) in _LINES.items():
        entrant = who if isinstance(who, Entrant) else Entrant(OTTLA, who)
        cells = [_cell([plain, secured], each, entrant) for each in workloads.split()]
        lines.append([title, *cells])
    table = markdown(lines)
    note = f" {COLD_NOTE}" if COLD in table else ""
    caption = machine.caption(commit, [f"Apache Kafka {KAFKA_VERSION}"])
    return f"{_METHOD}\n{table}\n{caption}{note}\n"


def _cell(reports: Sequence[Report], workload: str, entrant: Entrant) -> str:
    if workload == "-":
        return ""
    figures = [report.figure(workload, entrant) for report in reports]
    if not all(figures):
        raise BenchmarkError(
            f"the manual is unchanged: it needs {workload}.{entrant.via} on {entrant.system}"
        )
    return " / ".join(figures)
