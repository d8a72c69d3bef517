"""The ways from a topic to rows. The sink is in ``postgres.py``."""

import csv
import io
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from operator import itemgetter
from string import Template

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

from ottla import tables
from tests.checks.journeys import by_key
from tests.checks.journeys.entrances import TYPED_CSV
from tests.checks.journeys.originals import Fidelity
from tests.checks.journeys.site import json_rows


@dataclass(frozen=True)
class Exit:
    fidelity: Fidelity
    leave: Callable | None
    queries: int = 0
    """Per table. With none, the whole table is compared."""
    has_types: bool = False
    """Whether its values are Python's numbers and times, instead of text."""
    is_copy: bool = False
    needs_index: bool = False

    def fidelity_with(self, is_typed):
        """A copy declares its text only if it was read with ``typed``."""
        return Fidelity.JSON if self.is_copy and not is_typed else self.fidelity


@dataclass(frozen=True)
class Question:
    topic: str
    other_topic: str
    query: str
    is_typed: bool
    keys: list[str]

    def sql(self, topic=None):
        names = {"this": f'"{topic or self.topic}"', "other": f'"{self.other_topic}"'}
        return Template(self.query).substitute(names)

    @property
    def flags(self):
        return ["--typed"] * self.is_typed

    @property
    def options(self):
        return {"typed": True} if self.is_typed else {}


def _csv_rows(data):
    rows = csv.DictReader(io.StringIO(data.decode("utf-8-sig"), newline=""))
    return [{name: cell or None for name, cell in row.items()} for row in rows]


def _parquet_rows(data):
    return pq.ParquetFile(pa.BufferReader(data), arrow_extensions_enabled=True).read().to_pylist()


_READERS = {"csv": _csv_rows, "jsonl": json_rows, "parquet": _parquet_rows}


def _by_id(rows):
    return sorted(rows, key=lambda row: int(row.get("id") or 0))


def _command(kind, site, question):
    return _READERS[kind](_sql(site, question, question.sql(), "--format", kind))


def _sql(site, question, *words):
    return site.settled(
        lambda texts: site.ottla(
            "sql", *words, *question.flags, *(f"--type={each}=text" for each in texts)
        )
    )


def _call(function, argument, site, question):
    return site.settled(
        lambda texts: function(
            argument, types=dict.fromkeys(texts, "text"), **site.options, **question.options
        )
    )


def _function(site, question, topic=None):
    return _call(tables.sql, question.sql(topic), site, question).to_pylist()


def _read(site, question):
    return _call(tables.read, question.topic, site, question)


def _pandas(site, question):
    frame = _read(site, question).to_pandas(types_mapper=pd.ArrowDtype)
    return _by_id(pa.Table.from_pandas(frame).to_pylist())


def _polars(site, question):
    return _by_id(pl.from_arrow(_read(site, question)).to_arrow().to_pylist())


def _reimport(kind, site, question):
    copy = f"{question.topic}-from-{kind}"
    path, everything = (
        site.folder / f"export.{kind}",
        f'select * exclude (_key) from "{question.topic}"',
    )
    _sql(site, question, everything, "--output", path)
    site.has_declared_text = False
    site.produce(copy, path, *TYPED_CSV * (kind == "csv"))
    return _function(site, question, copy)


def _write_back(site, question):
    copy = f"{question.topic}-written"
    tables.write(copy, _read(site, question), **site.options)
    site.has_declared_text = False
    return _function(site, question, copy)


def _download(kind, site, question):
    """A download has every record, so the changes are applied here."""
    rows = _READERS[kind](site.http(f"/topics/{question.topic}/records.{kind}"))
    latest = {row["_key"] or itemgetter("_partition", "_offset")(row): row for row in rows}
    return _by_id(row for row in latest.values() if not row.get("_deleted"))


SINK = "PostgreSQL sink"
STREAMED = "by key, after ottla.streams"
_ByKey = partial(Exit, Fidelity.TYPED, needs_index=True)
EXITS = {
    "ottla sql as CSV": Exit(Fidelity.CSV, partial(_command, "csv"), 2),
    "ottla sql as JSON lines": Exit(Fidelity.TYPED, partial(_command, "jsonl"), 2),
    "ottla sql as Parquet": Exit(Fidelity.TYPED, partial(_command, "parquet"), 2, has_types=True),
    "tables.sql": Exit(Fidelity.TYPED, _function, 6, has_types=True),
    "pandas": Exit(Fidelity.TYPED, _pandas, has_types=True),
    "Polars": Exit(Fidelity.TYPED, _polars, has_types=True),
    "CSV re-imported": Exit(Fidelity.CSV, partial(_reimport, "csv"), 1, has_types=True),
    "JSON lines re-imported": Exit(Fidelity.JSON, partial(_reimport, "jsonl"), 1, has_types=True),
    "Parquet re-imported": Exit(
        Fidelity.TYPED, partial(_reimport, "parquet"), 1, has_types=True, is_copy=True
    ),
    "read and written back": Exit(Fidelity.TYPED, _write_back, 1, has_types=True, is_copy=True),
    "console's CSV": Exit(Fidelity.CSV, partial(_download, "csv")),
    "console's JSON lines": Exit(Fidelity.TYPED, partial(_download, "jsonl")),
    SINK: Exit(Fidelity.TYPED, None),
    "ottla key": _ByKey(by_key.command),
    "by key, over HTTP": _ByKey(by_key.http),
    "by key, after a restore": _ByKey(by_key.restored),
    "by key, after librdkafka": _ByKey(by_key.copied_by_librdkafka),
    STREAMED: _ByKey(by_key.streamed),
}
