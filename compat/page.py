"""``docs/compatibility.md``, written from the records; ``python -m compat.page`` rewrites it."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from compat import expectations, record
from compat.installation import KAFKA_VERSION, ROOT
from compat.record import Measured, Record
from compat.results import Outcome
from compat.scores import Score
from compat.suites import SUITES

PATH: Final = ROOT / "docs" / "compatibility.md"

_HEAD: Final = """\
# Compatibility with Kafka

This page shows which Kafka clients and tools have been tested against a cluster of three Ottla
brokers, and how many test cases each has passed. To connect a client, see
[Kafka clients](kafka.md).

Some suites were also run against one node of Apache Kafka {kafka}, because some cases fail there
too. The last column has that result, or a dash if the suite was not run there. Each of Ottla's
results was measured at the commit in its row. "With kills" means that processes were killed during
the test.

| suite | name | passed | at commit | Apache Kafka |
| --- | --- | --: | --- | --: |
"""

_FAILED: Final = """
## What does not pass

These cases failed or were skipped. The suite `rights` compares Ottla's error codes with Kafka's, so
its rows are the known differences in access control and in the checking of requests.

| suite | case | Ottla | Apache Kafka | why |
| --- | --- | --- | --- | --- |
"""

_LEFT_OUT: Final = """
## What is left out

These cases of the clients' own suites are not run, and do not count in the results above.

| suite | cases | why |
| --- | --: | --- |
"""

_RUNNING: Final = """
## Running a suite

`make compat ONLY=NAME` runs one suite, where `NAME` is from the second column of the first table.
With `DOCS=1`, it also records the result and rewrites this page. For that, the checkout must have
no changes, and the whole suite must run. The directory `compat/recorded` has the result of every
case, and the date of each run.
"""


def write() -> None:
    """Write the page."""
    PATH.write_text(text(record.read(record.path("ottla")), record.read(record.path("kafka"))))


def text(ours: Record, theirs: Record) -> str:
    """Return the page for the records of Ottla and of Apache Kafka."""
    expected = {name: expectations.read(name) for name in ("ottla", "kafka")}
    rows, scores = [], []
    for suite in SUITES.values():
        score = Score.of(suite, ours.results, expected["ottla"])
        reference = Score.of(suite, theirs.results, expected["kafka"])
        scores.append(score)
        title, here = suite.title, "- | never recorded"
        if score.run:
            measured = ours.suites[suite.name]
            title, here = measured.title, f"{_passed(score)} | {_commit(measured)}"
        there = _passed(reference) if reference.run else "-"
        rows.append(f"| {title} | `{suite.name}` | {here} | {there} |\n")
    versions = {each.version for each in theirs.suites.values() if each.version}
    return "".join(
        [
            _HEAD.format(kafka=" or ".join(sorted(versions)) or KAFKA_VERSION),
            *rows,
            _FAILED,
            *_failed(scores, ours, theirs),
            _LEFT_OUT,
            *_left_out(scores),
            _RUNNING,
        ]
    )


def _passed(score: Score) -> str:
    return f"{len(score.passed)} of {score.run}"


def _commit(measured: Measured) -> str:
    commit = f"`{measured.commit}`" if measured.commit else "unknown"
    return f"{commit} ({measured.note})" if measured.note else commit


def _failed(scores: Sequence[Score], ours: Record, theirs: Record) -> Iterator[str]:
    """Yield a row for the cases of a suite that did not pass for the same reason."""
    there = {(each.suite, each.case): each.outcome for each in theirs.results}
    for score in scores:
        excused = {each.case: reason for each, reason in score.excused}
        cases: dict[str, list[str]] = {}
        for each in ours.results:
            if each.suite == score.name and each.outcome not in (Outcome.PASSED, Outcome.LEFT_OUT):
                why = excused.get(each.case) or f"unexpected: {each.detail}"
                other = there.get((each.suite, each.case), "-")
                cases.setdefault(f"{each.outcome} | {other} | {_cell(why)}", []).append(each.case)
        for verdict, names in cases.items():
            yield f"| `{score.name}` | {_cell(', '.join(names))} | {verdict} |\n"


def _left_out(scores: Sequence[Score]) -> Iterator[str]:
    """Yield a row for each reason for which cases of a suite are not run."""
    for score in scores:
        for reason, count in Counter(each.detail for each in score.left_out).items():
            yield f"| `{score.name}` | {count} | {_cell(reason)} |\n"


def _cell(text: str) -> str:
    return text.replace("|", r"\|").replace("_", r"\_").replace("<", "&lt;").replace("\n", " ")


if __name__ == "__main__":
    write()
