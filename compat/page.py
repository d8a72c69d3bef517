"""``docs/compatibility.md``, written from the record; ``python -m compat.page`` rewrites it."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from compat import expectations, record
from compat.installation import ROOT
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

"With kills" means that processes were killed during the test.

| suite | name | passed |
| --- | --- | --: |
"""

_FAILED: Final = """
## What does not pass

These cases failed or were skipped. The suite `rights` compares Ottla's error codes with Kafka's, so
its rows are the known differences in access control and in the checking of requests.

| suite | case | result | why |
| --- | --- | --- | --- |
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
case, and the date of each run. `TARGET=kafka` runs a suite against one node of Apache Kafka
instead, which shows whether a case fails there too.
"""


def write() -> None:
    """Write the page."""
    PATH.write_text(text(record.read(record.PATH)))


def text(recorded: Record) -> str:
    """Return the page."""
    expected = expectations.read("ottla")
    scores = [Score.of(suite, recorded.results, expected) for suite in SUITES.values()]
    shown = {score.name: recorded.suites[score.name] for score in scores if score.run}
    rows = (
        f"| {shown[score.name].title} | `{score.name}` | {len(score.passed)} of {score.run} |\n"
        if score.run
        else f"| {SUITES[score.name].title} | `{score.name}` | never recorded |\n"
        for score in scores
    )
    parts = [_HEAD, *rows, _origins(shown), _FAILED, *_failed(scores, recorded)]
    return "".join([*parts, _LEFT_OUT, *_left_out(scores), _RUNNING])


def _origins(suites: Mapping[str, Measured]) -> str:
    """Name the commit of most suites, and then each suite that was run at another one."""
    by_commit: dict[str | None, dict[str, Measured]] = {}
    for name, each in suites.items():
        by_commit.setdefault(each.commit, {})[name] = each
    if not by_commit:
        return ""
    usual, *others = sorted(by_commit.values(), key=len, reverse=True)
    if not others:
        return f"\nAll suites ran against {_origin(usual)}.\n"
    exceptions = "; ".join(
        f"{', '.join(f'`{name}`' for name in each)} ran against {_origin(each)}" for each in others
    )
    return f"\nThe suites ran against {_origin(usual)}, with these exceptions: {exceptions}.\n"


def _origin(suites: Mapping[str, Measured]) -> str:
    """The suites have the same commit, but a long run may span two days."""
    first = next(iter(suites.values()))
    commit = f"commit `{first.commit}`" if first.commit else "an unknown commit"
    dates = " and ".join(sorted({each.date for each in suites.values()}))
    return f"{f'Ottla {first.version}' if first.version else 'Ottla'} at {commit}, on {dates}"


def _failed(scores: Sequence[Score], recorded: Record) -> Iterator[str]:
    """Yield a row for the cases of a suite that did not pass for the same reason."""
    for score in scores:
        excused = {each.case: reason for each, reason in score.excused}
        cases: dict[str, list[str]] = {}
        for each in recorded.results:
            if each.suite == score.name and each.outcome not in (Outcome.PASSED, Outcome.LEFT_OUT):
                why = excused.get(each.case) or f"unexpected: {each.detail}"
                cases.setdefault(f"{each.outcome} | {_cell(why)}", []).append(each.case)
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
