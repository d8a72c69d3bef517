"""The report: how it was measured, the table and the plots; alone, or within a page."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from benchmarks.load.tool import BenchmarkError
from benchmarks.peers.bench import DISTURBED_SHARE
from benchmarks.peers.results import Round
from benchmarks.peers.table import table

BEGIN: Final = "<!-- begin: make bench-peers DOCS=1 -->"
END: Final = "<!-- end: make bench-peers DOCS=1 -->"

_METHOD: Final = """\
Measured by `make bench-peers` on {machines},
{origins}.
A figure is the median of its rounds, with the lowest and the highest. The systems take turns, after
a warm-up, and share the cores with one load tool: librdkafka with `acks=all`, or nats.c with a
stream for each partition. Ottla syncs before it acknowledges; the others, by default, do not.
Latency at a fixed rate counts from when a record was due. End to end, clients gather records as
they do by default: librdkafka for 5 ms. CPU for a megabyte is without the JVM's compilers.
The machine's limit is a program that takes turns with them and does only what no broker can leave
out: it receives a batch, passes it on by plain TCP, writes and syncs it, and reads with `sendfile`.
"""
_MARKS: Final = f"""\
† Rounds are left out in which other processes, or the JVM's compilers, took more than
{DISTURBED_SHARE * 100:.0f} % of the cores. ‡ That was so in every round: do not rely on the figure.
"""


def report(rounds: Sequence[Round], plots: Mapping[str, str], *, with_goals: bool) -> str:
    """Return Markdown; ``plots`` has the title of each by its file."""
    machines = " and on ".join(sorted({each.machine for each in rounds}))
    origins = " and ".join(sorted({_origin(each) for each in rounds}))
    method = _METHOD.format(machines=machines, origins=origins)
    parts = [method, table(rounds, with_goals=with_goals)]
    if any(each.doubts for each in rounds):
        parts.append(_MARKS)
    return "\n".join([*parts, *(f"![{title}]({file})\n" for file, title in plots.items())])


def _origin(found: Round) -> str:
    commit = f"at commit `{found.commit}`" if found.commit else "at an unknown commit"
    return f"{commit} on {found.date}" if found.date else commit


def why_not_publishable(rounds: Sequence[Round]) -> str | None:
    """Return why rounds may not go into the manual; ``None`` if they are all of one commit."""
    commits = {each.commit for each in rounds}
    if not commits:
        return "nothing was measured"
    if None in commits:
        return "some rounds are of a modified checkout; measure them again in a clean one"
    if len(commits) > 1:
        return f"the rounds are of {len(commits)} commits; measure all scenarios at one"
    return None


def with_report(page: str, text: str) -> str:
    """Return a page with the text between its markers; one without them gets a new section."""
    if BEGIN not in page and END not in page:
        page += f"\n## Beside Apache Kafka and NATS JetStream\n\n{BEGIN}{END}\n"
    before, _, rest = page.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not end:
        raise BenchmarkError(f"the page needs {BEGIN}, and after it {END}")
    return f"{before}{BEGIN}\n\n{text}\n{END}{after}"
