"""The ways from an original into a topic of its name. Capture is in ``postgres.py``."""

import csv
import gzip
import io
from collections.abc import Callable
from dataclasses import dataclass, make_dataclass
from functools import partial
from typing import Annotated

import msgspec
import pandas as pd
import pyarrow as pa
import pyarrow.parquet as pq

from ottla import tables
from ottla.client.blocking import Producer
from tests.checks.journeys.originals import Address, Fidelity
from tests.checks.journeys.site import HAS_TYPES

as_json = msgspec.json.Encoder(decimal_format="number").encode


@dataclass(frozen=True)
class Entrance:
    fidelity: Fidelity
    enter: Callable | None
    has_json_keys: bool = True
    """The PostgreSQL sink needs them to delete rows."""
    has_null_text: bool = True
    """Otherwise a missing text would arrive as an empty one, so the originals have none."""
    declares_text: bool = True
    """Otherwise digits would count as numbers, so the originals have no phone numbers."""


def json_key(number):
    return f'{{"id":{number}}}'


def _sparse(row):
    return {name: value for name, value in row.items() if value is not None}


def _produce(site, original, *words):
    site.produce(original.name, *words, *["--key-field", "id"] * original.is_keyed)
    if original.is_keyed:
        path = site.folder / "gone.txt"
        path.write_text("".join(f"{each}\n" for each in original.gone))
        site.ottla("produce", original.name, path, "--delete-keys")


def _saved(site, draw, name, data):
    if draw.random() < 0.5 and HAS_TYPES:
        name, data = f"{name}.gz", gzip.compress(data)
    (site.folder / name).write_bytes(data)
    return site.folder / name


def _csv(site, original, draw, options=()):
    text = io.StringIO()
    writer = csv.writer(text, delimiter=draw.choice(",,;"))
    writer.writerow(each.name for each in original.columns)
    for row in original.written:
        writer.writerow(str(x).lower() if isinstance(x, bool) else x for x in row.values())
    data = text.getvalue().encode(draw.choice(["utf-8", "utf-8", "utf-8-sig", "utf-16"]))
    _produce(site, original, _saved(site, draw, "rows.csv", data), *options)


def _json_lines(site, original, draw):
    lines = map(as_json, map(draw.choice((dict, _sparse)), original.written))
    _produce(site, original, _saved(site, draw, "rows.jsonl", b"\n".join(lines)))


def _parquet(site, original, draw):
    path = site.folder / "rows.parquet"
    pq.write_table(original.arrow(original.written), path, row_group_size=draw.choice((500, None)))
    _produce(site, original, path)


def _parquet_folders(site, original, draw):
    names = [each.name for each in original.columns if each.name in {"note", "due", "paid"}]
    folders = [site.folder / f"{original.name}-{n}" for n in range(1 + original.is_keyed)]
    for folder, rows in zip(folders, (original.inserted, original.updated.values()), strict=False):
        pq.write_to_dataset(original.arrow(rows), folder, partition_cols=names[:2])
    files = [file for each in folders for file in sorted(each.rglob("*.parquet"))]
    _produce(site, original, *(folders if draw.random() < 0.7 and HAS_TYPES else files))


def _write(site, original, draw):
    table = original.arrow(original.written)
    table = table.append_column("_key", [[json_key(row["id"]) for row in original.written]])
    data = table.to_pandas(types_mapper=pd.ArrowDtype) if draw.random() < 0.5 else table
    tables.write(original.name, data, **site.options)
    if gone := original.gone:
        tombstones = pa.table({"_key": list(map(json_key, gone)), "_deleted": [True] * len(gone)})
        tables.write(original.name, tombstones, **site.options)


def _classes(site, original, draw, **options):
    def annotation(column):
        is_naive = column.arrow == pa.timestamp("us")
        return Annotated[column.python, msgspec.Meta(tz=False)] if is_naive else column.python

    fields = [(each.name, annotation(each) | None) for each in original.columns]
    row_class = draw.choice((make_dataclass, msgspec.defstruct))("Row", fields)
    with Producer(**site.options, **options) as producer:
        for row in original.written:
            values = (Address(**x) if isinstance(x, dict) else x for x in row.values())
            producer.send(original.name, row_class(*values), key=json_key(row["id"]))
        for number in original.gone:
            producer.send(original.name, None, key=json_key(number))


def _dictionaries(site, original, _draw):
    with Producer(**site.options) as producer:
        for row in original.written:
            producer.send(original.name, row, key=json_key(row["id"]))
        for number in original.gone:
            producer.send(original.name, None, key=json_key(number))


def _http(site, original, draw):
    records = [{"key": json_key(row["id"]), "value": _sparse(row)} for row in original.written]
    records += [{"key": json_key(number), "value": None} for number in original.gone]
    encode = draw.choice((as_json, msgspec.json.encode))  # The second puts decimals in quotes.
    for start in range(0, len(records), 200):
        body = encode({"records": records[start : start + 200]})
        site.http(f"/v1/topics/{original.name}/batch", body)


CAPTURE = "PostgreSQL capture"
TYPED_CSV = ["--typed"] if HAS_TYPES else ["--null", ""]
_File = partial(Entrance, has_json_keys=False)
ENTRANCES = {
    CAPTURE: Entrance(Fidelity.TYPED, None),
    "CSV": _File(Fidelity.CSV, _csv, has_null_text=False),
    "CSV with --typed": _File(Fidelity.CSV, partial(_csv, options=TYPED_CSV)),
    "JSON lines": _File(Fidelity.JSON, _json_lines),
    "Parquet": _File(Fidelity.TYPED, _parquet),
    "Parquet folders": _File(Fidelity.TYPED, _parquet_folders),
    "tables.write": Entrance(Fidelity.TYPED, _write),
    "classes": Entrance(Fidelity.TYPED, _classes, declares_text=False),
    "dictionaries": Entrance(Fidelity.TYPED, _dictionaries, declares_text=False),
    "classes with Avro": Entrance(Fidelity.TYPED, partial(_classes, value_schema="avro")),
    "classes with JSON Schema": Entrance(Fidelity.TYPED, partial(_classes, value_schema="json")),
    "HTTP": Entrance(Fidelity.JSON, _http),
}
