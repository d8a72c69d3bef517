"""After ``ottla produce``, a query of the topic has the answer that it has for the file.

Each form holds the same generated rows. DuckDB's own reading of the file is the reference. Where it
cannot read a form, such as UTF-16, it reads the same rows from a plain CSV file.
"""

import csv
import gzip
import io
import json
import random
from datetime import UTC, date, datetime, timedelta
from functools import partial

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ottla.cli.main import run
from ottla.common.record.declared_types import declared_types
from ottla.tables.engine import connect
from ottla.tables.topic import SAMPLE_ROWS
from tests.support.commands import run_ottla
from tests.tables.topics import fields

pytestmark = pytest.mark.integration

START = datetime(2026, 1, 28, tzinfo=UTC)
VALUES = {
    "coupon": ["SPRING", "a,b;c", 'say "hi"', "two\nlines", "été", "NA", "null", "", None],
    "country": ["DE", "FR", "", None],
    "zip": ["01067", "10115", "90402", None],
    "remark": [None] * 5 + ["call back"],
    "unused": [None],
    "units": [-3, 0, 9, 10, 100, None],
    "price": [0.25, 9.5, 10.0, 35.75, None],
    "paid": [True, False, None],
    "due": [date(2026, 1, 31), date(2025, 12, 9), None],
    "placed": [START, START + timedelta(hours=30), None],
}
TEXTS = ("coupon", "country", "zip", "remark", "unused")


def generated(seed):
    """Return rows in which every value of every column occurs."""
    draw = random.Random(seed)
    columns = [draw.sample((each * 30)[:30], 30) for each in VALUES.values()]
    return [
        {"id": number} | dict(zip(VALUES, row, strict=True))
        for number, row in enumerate(zip(*columns, strict=True))
    ]


def each_column(template, names=VALUES):
    return ", ".join(f"{template.format(name)} as {name}_" for name in names)


QUERIES = [
    "select " + each_column("count({})") + " from $t",
    "select id::int as n, " + each_column("{} is null") + " from $t order by id",
    "select id::int as n, " + ", ".join(TEXTS) + " from $t order by id",
    "select id::int as n from $t where coupon is null or country = '' order by id",
    "select " + each_column("count(distinct {})") + " from $t",
    "select " + each_column("count(*) filter ({} <> 'DE')", TEXTS) + " from $t",
    "select " + each_column("min({})", TEXTS) + " from $t",
    "select id::int as n, coalesce(remark, coupon, '-') as c, length(zip) as l from $t order by id",
    "select country, count(*) as n, sum(units * price) as total from $t group by 1 order by 1",
    "select id::int as n from $t order by coupon, due desc, units, placed, id",
    "select count(*) as n from $t a join $t b using (country)",
    "select id::int as n from $t where paid and placed > due + interval 1 day order by id",
]


def as_csv(rows, *, title="", missing="", **dialect):
    text = io.StringIO()
    writer = csv.writer(text, **{"lineterminator": "\n"} | dialect)
    writer.writerow(rows[0])
    writer.writerows([missing if x is None else x for x in row.values()] for row in rows)
    return title + text.getvalue()


def as_json(value, **options):
    return json.dumps(value, default=lambda moment: moment.isoformat(), **options)


def as_json_lines(rows):
    return "".join(f"{as_json(row)}\n" for row in rows)


def as_sparse_json_lines(rows):
    return as_json_lines(
        {name: x for name, x in row.items() if x is not None or name == "unused"} for row in rows
    )


def as_arrow(rows):
    table = pa.Table.from_pylist(rows)
    return table.drop_columns("unused").append_column("unused", table["unused"].cast(pa.string()))


def text_file(name, spell, *words, encoding="utf-8", reader="'{}'"):
    """A form saves rows, and returns the words for ``produce`` and the table for DuckDB."""

    def save(rows, folder):
        content = spell(rows).encode(encoding)
        (folder / name).write_bytes(gzip.compress(content) if name.endswith(".gz") else content)
        (folder / "plain.csv").write_text(as_csv(rows))
        return [folder / name, *words], reader.format(folder / name, plain=folder / "plain.csv")

    return save


def two_files(rows, folder):
    (folder / "1.csv").write_text(as_csv(rows[:15]))
    (folder / "2.csv").write_text(as_csv(rows[15:]))
    return [folder / "1.csv", folder / "2.csv"], f"'{folder}/*.csv'"


def parquet_file(rows, folder):
    pq.write_table(as_arrow(rows), folder / "t.parquet")
    return [folder / "t.parquet"], f"'{folder}/t.parquet'"


def parquet_folder(rows, folder):
    pq.write_to_dataset(as_arrow(rows), folder, partition_cols=["country", "due"])
    return [folder], f"'{folder}/**/*.parquet'"


like_plain_csv = partial(text_file, reader="'{plain}'")
FORMS = {
    "CSV": text_file("t.csv", as_csv),
    "CSV with CRLF": text_file("t.csv", partial(as_csv, lineterminator="\r\n")),
    "CSV with semicolons": text_file("t.csv", partial(as_csv, delimiter=";")),
    "CSV with bars": text_file("t.csv", partial(as_csv, delimiter="|")),
    "CSV with all cells quoted": text_file("t.csv", partial(as_csv, quoting=csv.QUOTE_ALL)),
    "CSV with a byte order mark": text_file("t.csv", as_csv, encoding="utf-8-sig"),
    "CSV in gzip": text_file("t.csv.gz", as_csv),
    "CSV in UTF-16": like_plain_csv("t.csv", as_csv, encoding="utf-16"),
    "CSV in Windows-1252": like_plain_csv(
        "t.csv", as_csv, "--encoding", "cp1252", encoding="cp1252"
    ),
    "CSV with a title": like_plain_csv("t.csv", partial(as_csv, title="Orders\n\n")),
    "CSV under another name": like_plain_csv("t.txt", as_csv, "--csv"),
    "CSV in two files": two_files,
    "CSV with keys": text_file("t.csv", as_csv, "--key-field", "id"),
    "CSV with a header option": text_file("t.csv", as_csv, "--header", "source=shop"),
    "CSV with --typed": text_file("t.csv", as_csv, "--typed"),
    "CSV with --text-column": text_file("t.csv", as_csv, "--text-column", "zip"),
    "CSV with --null": text_file(
        "t.csv",
        partial(as_csv, missing=r"\N"),
        *("--null", r"\N"),
        reader=r"read_csv('{}', nullstr = '\N')",
    ),
    "TSV": text_file("t.tsv", partial(as_csv, delimiter="\t")),
    "JSON lines": text_file("t.jsonl", as_json_lines),
    "JSON lines without nulls": text_file("t.ndjson", as_sparse_json_lines),
    "JSON lines in gzip": text_file("t.jsonl.gz", as_json_lines),
    "JSON lines as lines": text_file("t.log", as_json_lines, reader="read_json('{}')"),
    "JSON array": text_file("t.json", as_json),
    "JSON array with indentation": text_file("t.json", partial(as_json, indent=2)),
    "Parquet": parquet_file,
    "Parquet folder": parquet_folder,
}


def produce(topics, *words):
    topic = topics.new()
    assert run(["produce", topic, *map(str, words), "--bootstrap", topics.bootstrap]) == 0
    return topic


def differences(topics, topic, file, queries=QUERIES, **options):
    found = {}
    with connect() as database:
        for query in queries:
            expected = database.sql(query.replace("$t", file)).to_arrow_table().to_pylist()
            answer = topics.sql(query.replace("$t", topic), **options).to_pylist()
            if answer != expected:
                found[query] = answer, expected
    return found


@pytest.mark.extended
@pytest.mark.parametrize(
    "form", [it if it == "CSV" else pytest.param(it, marks=pytest.mark.slow) for it in FORMS]
)
def test_queries_of_the_topic_have_the_answers_for_the_file(topics, tmp_path, form):
    words, file = FORMS[form](generated(form), tmp_path)
    topic = produce(topics, *words)
    whole = f"select id, {', '.join(VALUES)} from $t order by id"

    assert differences(topics, topic, file) == {}
    assert differences(topics, topic, file, [whole], typed=True) == {}


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["AVRO", "JSON", "PROTOBUF"])
def test_empty_cell_is_null_although_its_schema_has_a_string(topics, tmp_path, kind):
    schema = {
        "AVRO": {
            "type": "record",
            "name": "Order",
            "fields": [{"name": "id", "type": "long"}, {"name": "coupon", "type": "string"}],
        },
        "JSON": {
            "type": "object",
            "properties": {"id": {"type": "integer"}, "coupon": {"type": "string"}},
        },
        "PROTOBUF": 'syntax = "proto3"; message Order { int64 id = 1; string coupon = 2; }',
    }[kind]
    topics.register(f"coupons-{kind}", schema, kind)
    (file := tmp_path / "t.csv").write_text("id,coupon\n1,SPRING\n2,\n")
    topic = produce(topics, file, "--subject", f"coupons-{kind}")

    assert differences(topics, topic, f"'{file}'", ["select id, coupon from $t"]) == {}


@pytest.mark.slow
def test_empty_cell_from_a_pipe_is_null(topics):
    topic = topics.new()
    run_ottla("produce", topic, "--csv", "--bootstrap", topics.bootstrap, input="id,c\n1,a\n2,\n")

    assert topics.column(topic, "c") == ["a", None]


@pytest.mark.slow
def test_empty_cell_outside_the_sample_is_null(topics, tmp_path):
    around = "1,SPRING\n" * 3 * SAMPLE_ROWS
    (file := tmp_path / "t.csv").write_text(f"id,coupon\n{around}2,\n{around}")
    query = "select id::int as id from $t where coupon is null"

    assert differences(topics, produce(topics, file), f"'{file}'", [query]) == {}


@pytest.mark.parametrize("count", [1, pytest.param(3 * SAMPLE_ROWS, marks=pytest.mark.slow)])
def test_nan_and_infinity_in_json_are_numbers(topics, tmp_path, count):
    odd = [{"n": float(word), "s": word} for word in ("NaN", "Infinity", "-Infinity")]
    around = [{"n": 1, "s": "a"}] * count
    (file := tmp_path / "t.jsonl").write_text(as_json_lines(around + odd + around))
    query = "select distinct n::double::text as n, isfinite(n) as f, s from $t order by s"

    assert differences(topics, produce(topics, file), f"'{file}'", [query]) == {}


@pytest.fixture
def orders(tmp_path):
    (tmp_path / "t.csv").write_text("id,coupon\n1,SPRING\n2,\n")
    return tmp_path / "t.csv"


def test_empty_cell_is_sent_as_empty_text_with_a_header_that_declares_no_types(topics, orders):
    full, empty = topics.consume(produce(topics, orders))

    assert (json.loads(empty.value), list(full.headers)) == ({"id": "2", "coupon": ""}, [])
    assert declared_types(dict(empty.headers)["ottla.types"]) is None


@pytest.mark.extended
@pytest.mark.parametrize("words", [["--null", "NULL"], ["--header", "ottla.types={}"]])
def test_empty_cell_stays_text_if_produce_declares_no_types(topics, orders, words):
    topic = produce(topics, orders, *words)

    assert topics.column(topic, "coupon") == ["SPRING", ""]
    assert max(len(each.headers) for each in topics.consume(topic)) == words.count("--header")


@pytest.mark.extended
@pytest.mark.parametrize(("other", "cell"), [("", ""), (7, "7")])
def test_only_the_empty_text_of_csv_is_null_beside_other_records(topics, orders, other, cell):
    topic = produce(topics, orders)
    topics.send(topic, [{"id": "3", "coupon": other}])

    assert topics.column(topic, "coupon")[1:] == [None, cell]


@pytest.mark.extended
def test_empty_cell_is_null_in_a_given_schema(topics, orders):
    table = topics.read(produce(topics, orders), schema=pa.schema({"coupon": pa.large_string()}))

    assert fields(table) == [{"coupon": "SPRING"}, {"coupon": None}]
