"""Decides what DuckDB runs for a query, from what is known of its topics so far.

A sample may cost time, but must not change a result. So a plan holds only as long as the records
that are read lead to the same plan. And DuckDB may answer without reading a column, because of its
type alone: ``n = 1.5`` is false for integers. Such a column is checked against all records.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final

import pyarrow as pa

from ottla.model.wording import named
from ottla.tables.column_types import NULL, fields_of
from ottla.tables.datasets import Dataset
from ottla.tables.decoding import column_name
from ottla.tables.errors import raise_doubts
from ottla.tables.lineage import Field
from ottla.tables.natural_types import TEXTS
from ottla.tables.rewriting import Rewriter
from ottla.tables.statements import Statement
from ottla.tables.syntax import Syntax
from ottla.tables.topic import Topic, restart_for

_ABOUT_VALUES: Final = "(Conversion|Invalid Input|Out of Range|Mismatch Type) Error"

ABOUT_TYPES: Final = re.compile(f"{_ABOUT_VALUES}|Binder Error")
"""The errors of DuckDB that other types of columns may prevent."""

ABOUT_ARGUMENTS: Final = re.compile(f"{_ABOUT_VALUES}|Binder Error: .*(cast|type)")
"""Those of them that a cast may prevent."""


class Planner:
    """See above. :meth:`plan` sets the attributes for one attempt."""

    text: str
    datasets: list[Dataset]
    failures: list[BaseException]
    """The errors of reading the datasets. DuckDB keeps only their text."""
    _rewriter: Rewriter

    def __init__(
        self, syntax: Syntax, statement: Statement, topics: Sequence[Topic], parameters: object
    ) -> None:
        self._syntax, self._statement = syntax, statement
        self.topics, self.parameters = topics, parameters
        self._converted: set[Field] = set()
        self._alternatives = self._alternative_plans()
        self._knowledge: object = None

    @property
    def is_as_written(self) -> bool:
        """Whether the plan's SQL is that of the user."""
        return self.text.endswith(self._statement.text)

    def plan(self) -> None:
        """Make the plan for an attempt."""
        with self._locked():
            self._current()
            for topic in self.topics:
                kinds = fields_of(topic.decoder.fields)
                is_open = any(kinds.get(name) == NULL for name in self._named(topic))
                if is_open or topic.selection.infer_all or self._statement.needs_all_records:
                    topic.learn_all()
            self.text, _ = self._planned = self._current()
            self.failures = []
            self.datasets = self._datasets(self.failures)

    def check(self) -> None:
        """Raise unless the rows so far are right: :exc:`RestartError`, or that of a doubt."""
        with self._locked():
            for topic, dataset in zip(self.topics, self.datasets, strict=True):
                unread = set(map(column_name, self._named(topic))) - dataset.scanned
                fields = map(column_name, topic.decoder.fields.names)
                if unread or (
                    topic.decoder.needs_all_fields and dataset.scanned.isdisjoint(fields)
                ):
                    topic.learn_all()
                declared = sorted(self._named(topic) & topic.natural.declared_maps)
                topic.restart_without_maps([_declared_map(name) for name in declared])
            self._check_plan()
            if not self._statement.describes and self._doubts():
                for topic in self.topics:  # a later record may settle them
                    topic.learn_all()
                self._check_plan()
                doubts = self._doubts()
                for topic in self.topics:
                    topic.restart_without_maps(doubts)
                raise_doubts(doubts)

    def _check_plan(self) -> None:
        if self._knowledge != self._known() and self._current() != self._planned:
            raise restart_for("a later record has changed the type of a column")

    def learn_all(self) -> bool:
        """Return whether all records give another plan than the one that has failed."""
        with self._locked():
            for topic in self.topics:
                topic.learn_all()
            return self._current() != self._planned

    def try_another(self) -> bool:
        """Return whether there is a further way to run a query that has failed."""
        with self._locked():
            return any(
                self._current() != self._planned or self.learn_all() for _ in self._alternatives
            )

    def notes(self) -> list[str]:
        """Return what the user must know about a result that is right."""
        explanations = self._doubts() if self._statement.describes else []
        return explanations + [each for topic in self.topics for each in topic.notes()]

    def _doubts(self) -> list[str]:
        """Return what may make the result wrong."""
        with self._locked():
            if self._knowledge != self._known():
                self._current()
            found = sorted(self._rewriter.rules.all_doubts())
            for topic, dataset in zip(self.topics, self.datasets, strict=True):
                is_described = self._statement.needs_all_records
                used = set(map(column_name, self._named(topic)))
                # DuckDB scans the first column if it needs none, as for count(*).
                if topic.decoder.needs_all_fields or not self._statement.has_tree:
                    used |= dataset.scanned
                found += topic.doubts(topic.decoder.columns if is_described else used)
            return list(dict.fromkeys(found))

    def causes(self) -> list[str]:
        """Return why columns of the query lack the types that they seem to have."""
        with self._locked():
            return self._doubts() + sorted(self._rewriter.rules.hints)

    def hints(self, error: str) -> list[str]:
        """Return what else may have caused an error of DuckDB."""
        with self._locked():
            hints, texts = set(), set()
            for field in self._rewriter.expressions.named:
                evidence = field.topic.natural.watched.get(field.path)
                if evidence and (kind := evidence.type) and _may_concern(error, kind.name):
                    hints.add(f"column {field.name} is a {kind.name}; write ::text for its text")
                if field.kind in TEXTS or (evidence and evidence.type):
                    texts.add(field.name)
            if (
                texts
                and not (hints or self._rewriter.rules.hints)
                and ABOUT_ARGUMENTS.search(error)
            ):
                hints.add(
                    f"the type of {named(sorted(texts))} follows from the values and their use; "
                    f"cast to choose it, as in {min(texts)}::text or {min(texts)}::double"
                )
            return sorted(hints)

    def _alternative_plans(self) -> Iterator[None]:
        """Some SQL takes no map for a struct, or no conversion in the place of a column."""
        edited, used = self._rewriter.rules.edited, self._rewriter.expressions.named
        for topic in self.topics:
            topic.decoder.allows_maps = False
        yield
        for fields in (edited, edited | used):
            self._converted = {each for each in fields if each.kind in TEXTS}
            yield

    def _current(self) -> tuple[str, list[pa.Schema]]:
        """Return the SQL and the columns of the topics."""
        whole = set(self._converted)
        while True:  # each turn converts more of the query's fields
            for topic in self.topics:
                topic.natural.converted = {each.path for each in whole if each.topic is topic}
                for path in topic.natural.converted:
                    topic.evidence(path)
            self._knowledge = self._known()  # rewriting may add to it, too late for this plan
            datasets = self._datasets([])
            text = self._rewrite(datasets)
            if self._rewriter.rules.whole <= whole:
                text = f"{self._statement.prefix} {text}".removeprefix(" ")
                return text, [each.schema for each in datasets]
            whole |= self._rewriter.rules.whole

    def _rewrite(self, datasets: list[Dataset]) -> str:
        columns = {t.name.lower(): d.columns() for t, d in zip(self.topics, datasets, strict=True)}
        self._rewriter = Rewriter(self._syntax, columns, self.parameters)
        text = self._statement.text
        if self._statement.has_tree and self.topics:
            text = self._rewriter.rewrite(text)
        for topic in self.topics:
            topic.decoder.needs_all_fields = self._rewriter.expressions.needs_all_fields
        return text

    def _datasets(self, failures: list[BaseException]) -> list[Dataset]:
        return [Dataset(topic, self._statement.columns, failures) for topic in self.topics]

    def _named(self, topic: Topic) -> set[str]:
        return {each.path[0] for each in self._rewriter.expressions.named if each.topic is topic}

    def _known(self) -> object:
        return [
            (topic.schema(), [each.summary for each in topic.natural.watched.values()])
            for topic in self.topics
        ]

    @contextmanager
    def _locked(self) -> Iterator[None]:
        with ExitStack() as stack:
            for topic in self.topics:
                stack.enter_context(topic.learning)
            yield


def _declared_map(name: str) -> str:
    return (
        f"a later record declares types for the keys of column {name}, which was read as a map; "
        "specify infer_all=True to use all records"
    )


def _may_concern(error: str, type_name: str) -> bool:
    """The error for a slice of a number names only the types that it would accept."""
    return type_name[:4].upper() in error.upper() or "ARRAY_SLICE" in error
