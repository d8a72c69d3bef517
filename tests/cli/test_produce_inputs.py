"""``ottla produce`` reads files as people save them, and stops where one is ambiguous."""

import csv
import io
import json
from contextlib import nullcontext, suppress

import pytest
from click.testing import CliRunner
from hypothesis import given
from hypothesis import strategies as st

from ottla.cli.failure import CommandError
from ottla.cli.records.csv_layout import CsvOptions
from ottla.cli.records.inputs import Input, InputFormat
from ottla.cli.records.line_records import BadLineError
from ottla.cli.records.lines import CsvLines
from ottla.cli.records.produce import produce

TABLE = 'id,name,note\n007,Jürgen,"a, b"\n2,Zoë,"two\nlines"\n'
ROWS = [
    {"id": "007", "name": "Jürgen", "note": "a, b"},
    {"id": "2", "name": "Zoë", "note": "two\nlines"},
]
SEMICOLONS = 'id;name;note\n007;Jürgen;a, b\n2;Zoë;"two\nlines"\n'


@pytest.fixture
def read(tmp_path):
    async def read(content, name="table.csv", **options):
        path = tmp_path / name
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        source = Input(str(path), InputFormat(**options))
        parser = source.parser()
        if parser.are_values:
            return [(None, line) async for lines in source.lines(parser) for line in lines]
        records = [each async for lines in source.lines(parser) for each in parser.records(lines)]
        return [(each.key, each.value) for each in records + parser.end()]

    return read


def rows(records):
    return [json.loads(value) for _, value in records]


SPELLINGS = {
    "plain": TABLE,
    "semicolons": SEMICOLONS,
    "tabs": SEMICOLONS.replace(";", "\t"),
    "bars": SEMICOLONS.replace(";", "|"),
    "crlf": TABLE.replace("\n", "\r\n").replace("two\r", "two"),
    "cr": TABLE.replace("\n", "\r").replace("two\r", "two\n"),
    "title": "Customers, 2026\n\n" + SEMICOLONS,
    "padded title": "Customers;;\nExported:;2026-01-31;\n;;\n" + SEMICOLONS,
    "title next to the header": "Customers\n" + SEMICOLONS,
    "comment": "# one, two\n" + TABLE,
    "declared delimiter": "sep=:\n" + SEMICOLONS.replace(";", ":"),
    "utf-8 with mark": TABLE.encode("utf-8-sig"),
    "utf-16": TABLE.encode("utf-16"),
    "blank rows": TABLE + ",,\n\n\x1a",
    "trailing delimiters": 'id,name,note,\n007,Jürgen,"a, b",\n2,Zoë,"two\nlines",',
    "spaces": 'id, name, note\n007, Jürgen, "a, b"\n2, Zoë, "two\nlines"\n',
    "concatenated": TABLE.replace("\n2,", "\n\ufeffid,name,note\n2,"),
}


@pytest.mark.parametrize("content", SPELLINGS.values(), ids=SPELLINGS)
async def test_every_spelling_of_a_table_gives_the_same_records(read, content):
    assert rows(await read(content)) == ROWS


async def test_decimal_commas_are_not_delimiters(read):
    assert rows(await read("a;b\n1,5;2\n2,5;3\n"))[0] == {"a": "1,5", "b": "2"}


async def test_spaces_are_data_unless_the_header_is_padded(read):
    assert await read("a,b\nk , y \n", key_field="a") == [(b"k", b'{"a": "k ", "b": " y "}')]


def test_last_row_that_looks_like_a_total_fails_unless_it_is_skipped_or_sent():
    lines = [b"item,price", b"Total,1", b"tea,3", b"Total,4"]

    def prices(total_row):
        options = CsvOptions(delimiter=",", header_line=1, total_row=total_row)
        return [row["price"] for row in parse_all("a.csv", lines, csv=options)[0]]

    with pytest.raises(BadLineError, match="looks like a total"):
        prices(None)
    assert (prices("skip"), prices("send")) == (["1", "3"], ["1", "3", "4"])


@pytest.mark.parametrize(
    ("table", "is_total"),
    [
        ("id,item,price 1,tea,3 2,milk,4.5 ,Total,7.5", True),
        ("id,item,price 1,tea,3 2,milk,4.5 ,,7.5", True),
        ("item,price tea,3 Subtotal,3 milk,4 Subtotal,4 TOTAL,7", True),
        ("item;price tea;1.200,50€ milk;NA jam;0,25€ ;1.200,75€", True),
        ('item,price tea,"$1,000" milk,(50) jam,7 All,$957', True),
        ("item,hours tea,01:30 milk,02:00 Total,03:30", True),
        ("company,sales Shell,300 BP,200 Total,180", False),
        ("company,country Shell,UK Total,FR", False),
        ("id,item 1,tea 2,milk 3,", False),
        ("item,price tea,3 milk,4 ,5", False),
    ],
)
def test_total_row_is_recognised_by_its_sums(table, is_total):
    lines = table.encode().split()
    options = CsvOptions(delimiter=";" if ";" in table else ",", header_line=1)

    with pytest.raises(BadLineError, match="looks like a total") if is_total else nullcontext():
        assert len(parse_all("a.csv", lines, csv=options)[0]) == len(lines) - 1


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("chunk_bytes", [1, 1000])
def test_line_ends_in_a_quoted_cell_are_kept(end, chunk_bytes):
    content, splitter = f'n,note{end}1,"a\r\nb\rc\nd"{end}2,e{end}'.encode(), CsvLines()
    chunks = (content[at : at + chunk_bytes] for at in range(0, len(content), chunk_bytes))
    lines = [line for chunk in chunks for line in splitter.split(chunk)] + splitter.end()

    assert [row["note"] for row in parse_all("a.csv", lines)[0]] == ["a\r\nb\rc\nd", "e"]


def parse_all(name, pieces, **options):
    parser = InputFormat(**options).parser(name)
    records = [record for piece in pieces for record in parser.records([piece])]
    return [json.loads(each.value) for each in records + parser.end()], parser.description


CELL_ROWS = st.lists(st.lists(st.text('x", \t\n', max_size=4), min_size=2, max_size=2), max_size=3)


@given(CELL_ROWS, st.booleans())
def test_tsv_with_or_without_quoting_is_read_as_written_or_rejected(cells, is_quoted):
    table = [["a", "b"], *([f"r{first}", second] for first, second in cells)]
    if is_quoted:
        csv.writer(file := io.StringIO(), delimiter="\t", lineterminator="\n").writerows(table)
        lines = file.getvalue().encode().splitlines()
    else:
        table = [[" ".join(cell.split()) for cell in row] for row in table]
        lines = ["\t".join(row).encode() for row in table]
    expected = [{"a": first, "b": second} for first, second in table[1:]]
    specified = CsvOptions(delimiter="\t", header_line=1, has_quotes=is_quoted)

    assert parse_all("a.tsv", lines, csv=specified)[0] == expected
    if is_quoted or b'""' not in b"".join(lines):  # a doubled quote counts as proof of quoting
        with suppress(BadLineError):
            assert parse_all("a.tsv", lines, csv=CsvOptions(delimiter="\t"))[0] == expected


@pytest.mark.parametrize(
    ("lines", "message", "confirmation"),
    [
        ([b"item,weight", b",kg", b"tea,1.5"], "looks like units", CsvOptions(header_line=1)),
        ([b"id,text", b'1,"Best', b'2,12"'], "specify --quotes", CsvOptions(has_quotes=True)),
    ],
)
def test_row_with_two_readings_fails_until_one_is_specified(lines, message, confirmation):
    with pytest.raises(BadLineError, match=message):
        parse_all("a.csv", lines)
    assert parse_all("a.csv", lines, csv=confirmation)[0]


JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(max_size=4),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=2), inner),
    max_leaves=4,
)


@given(st.lists(JSON_VALUES, max_size=4), st.sampled_from([None, 2, "\t"]), st.integers(1, 9))
def test_array_gives_its_elements_however_it_arrives(elements, indent, size):
    text = json.dumps(elements, indent=indent, ensure_ascii=False)
    pieces = [text[start : start + size].encode() for start in range(0, len(text), size)]

    assert parse_all("a.json", pieces)[0] == elements
    with pytest.raises(BadLineError, match=r"complete|not valid"):
        parse_all("a.json", [text[: -min(size, len(text) - 1)].encode()])


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("a.json", '[\r\n  {\r\n    "n": 1.50\r\n  },\r\n  {"n": "é"}\r\n]\r\n'.encode("utf-16")),
        ("a.JSON", '{\n  "n": 1.50\n}\n{\n  "n": "é"\n}'),
        ("a.json", '{"n": 1.50}\n{"n": "é"}\n'),
        ("a.ndjson", '\ufeff{"n": 1.50}\r\n \r\n\ufeff{"n": "é"}\r\n\x1a'),
    ],
)
async def test_json_values_keep_their_spelling(read, name, content):
    assert await read(content, name) == [(None, b'{"n": 1.50}'), (None, '{"n": "é"}'.encode())]


async def test_array_of_whole_records_is_read(read):
    assert await read('[\n{"key": "k",\n"value": "v"}]', "a.json", is_json=True) == [(b"k", b"v")]


def test_list_inside_the_only_object_is_pointed_out():
    assert "'rows' was not split" in parse_all("a.json", [b'{"rows": [{}, {}]}'])[1]


@pytest.mark.parametrize(
    ("name", "content", "line", "problem"),
    [
        ("a.jsonl", '{"a": 1}\n\n{"a": 2, "b', 3, "incomplete"),
        ("a.jsonl", '# export\n{"a": 1}', 1, "not valid JSON"),
        ("a.json", "[\n1,\n2,\n]", 4, "not valid JSON"),
        ("a.json", "[\n1\n2]", 3, "comma"),
        ("a.json", "[1]\n[2]\n", 2, "--input-format jsonl"),
        ("a.json", "2026-01-31 started\n", 1, "not valid JSON"),
    ],
)
async def test_file_that_is_not_made_of_records_is_only_sent_on_request(
    read, name, content, line, problem
):
    with pytest.raises(BadLineError, match=problem) as rejected:
        await read(content, name)

    assert rejected.value.line == line
    lines = content.encode().splitlines()
    assert [value for _, value in await read(content, name, syntax="lines")] == lines


@pytest.mark.parametrize("name", ["a.xml", "a.YAML", "a.html.gz"])
async def test_file_that_is_named_as_a_document_is_only_sent_on_request(read, name):
    with pytest.raises(CommandError, match="--input-format lines"):
        await read("a\nb\n", name)

    assert len(await read("a\nb\n", name, syntax="lines")) == 2


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("a.csv", "city\nWrocław\n"),
        ("a.log", 'city\n{"city": "Wrocław"}\n'),
        ("a.jsonl", '{}\n{"city": "Wrocław"}\n'),
        ("a.json", '[\n{"city": "Wrocław"}]'),
    ],
)
@pytest.mark.parametrize(("encoding", "line"), [("cp1250", 2), ("utf-16-be", 1)])
async def test_encoding_without_a_mark_must_be_specified(read, name, text, encoding, line):
    with pytest.raises(BadLineError, match="--encoding") as rejected:
        await read(text.encode(encoding), name)

    assert rejected.value.line == line
    records = await read(text.encode(encoding), name, encoding=encoding)
    assert json.loads(records[-1][1]) == {"city": "Wrocław"}


@pytest.mark.parametrize("content", [b"\x89PNG\r\n\x1a\n", b"notes.txt\0\0\0ustar\n"])
async def test_binary_file_is_only_cut_into_lines_on_request(read, content):
    with pytest.raises(BadLineError, match="--raw"):
        await read(content, "a.bin")

    records = await read(content, "a.bin", is_raw=True)
    assert [value for _, value in records] == content.split(b"\n")[:-1]


async def test_unnamed_index_column_is_kept(read):
    assert rows(await read(",a,b\n0,x,y\n1,x,z\n"))[0] == {"column 1": "0", "a": "x", "b": "y"}


def test_row_whose_lines_arrive_separately_is_one_record():
    parser = InputFormat(csv=CsvOptions(delimiter=",", header_line=1)).parser("a.csv")

    counts = [len(parser.records([line])) for line in TABLE.encode().splitlines()]

    assert counts == [0, 1, 0, 1]


@pytest.mark.parametrize(
    ("content", "line", "remedy", "options"),
    [
        ("a,b;c\nd,e;f\n", 1, "--delimiter", {"csv": CsvOptions(delimiter=";")}),
        ("1,x\n2,y\n", 1, "--columns", {"csv": CsvOptions(columns=("id", "name"))}),
        ("land,2025\nx,1\n", 1, "--header-line", {"csv": CsvOptions(header_line=1)}),
        ("a,,c\nx,y,z\nu,v,w\n", 1, "--header-line", {"csv": CsvOptions(header_line=1)}),
        ("tags\nred;big\nblue;small\n", 1, "--delimiter ','", {"csv": CsvOptions(delimiter=",")}),
        ("People\nid;name\na;b\n", 1, "--header-line 2", {"csv": CsvOptions(header_line=2)}),
        ('a\tb\n1\t"x\n2\ty"\n', 2, "--no-quotes", {"csv": CsvOptions(has_quotes=False)}),
        ('a\tb\n1\t"x"\n', 2, "--quotes", {"csv": CsvOptions(has_quotes=True)}),
        ('a\tb\n1\t"x" y\n', 2, "--no-quotes", {"csv": CsvOptions(has_quotes=False)}),
        ("a,a\nx,y\n", 1, "--columns", {"csv": CsvOptions(header_line=1, columns=("a", "b"))}),
        ("a,b\nx,Москва\n".encode("cp1251"), 2, "--encoding", {"encoding": "cp1251"}),
        ("a,b\nx,ü\n".encode() + b"y,\xfc\n", 3, "--encoding", {"encoding": "latin-1"}),
    ],
)
async def test_ambiguous_table_is_rejected_with_the_option_that_decides(
    read, content, line, remedy, options
):
    with pytest.raises(BadLineError, match=remedy) as rejected:
        await read(content)

    assert rejected.value.line == line
    assert await read(content, **options)


@pytest.mark.parametrize(
    ("last", "problem"),
    [
        ("End\n", "has 1 field instead of 3"),
        ("3,a,b,c\n", "has 4 fields instead of 3"),
        ('3,a,"open\n4,b,c\n', "quoted field"),
        (",a,b\n", "has no key"),
    ],
)
async def test_broken_row_is_named_by_its_line(read, last, problem):
    with pytest.raises(BadLineError, match=problem) as rejected:
        await read(TABLE + last, key_field="id")

    assert rejected.value.line == 5


async def test_key_comes_from_a_column(read):
    assert [key for key, _ in await read(TABLE, key_field="ID")] == [b"007", b"2"]


async def test_unknown_column_is_rejected_with_the_known_ones(read):
    with pytest.raises(BadLineError, match="one of id, name, note"):
        await read(TABLE, key_field="nme")


async def test_key_comes_from_a_field_of_a_json_line(read):
    line = b'{"user": {"id": 1.50}}'

    assert await read(line + b"\n\n", "a.jsonl", key_field="user.id") == [(b"1.50", line)]


@pytest.mark.parametrize("line", ["text", "{}", '{"id": null}', '{"id": {}}', '{"id": ""}'])
async def test_json_line_without_a_usable_key_is_rejected(read, line):
    with pytest.raises(BadLineError, match="--key-field"):
        await read(line, "a.txt", key_field="id")


@pytest.mark.parametrize(
    ("content", "name", "options"),
    [
        ("k:\n", "a.txt", {"key_separator": b":", "empty_is_tombstone": True}),
        ("id,v\nk,\n", "a.csv", {"key_field": "id", "empty_is_tombstone": True}),
        ("k\n\n", "a.txt", {"deletes": True}),
        ("id,v\nk,x\n", "a.csv", {"key_field": "id", "deletes": True}),
        ('{"id": "k"}', "a.jsonl", {"key_field": "id", "deletes": True}),
        ('{"key": "k", "value": "v"}', "a.jsonl", {"is_json": True, "deletes": True}),
    ],
)
async def test_tombstone_has_a_key_and_no_value(read, content, name, options):
    assert await read(content, name, **options) == [(b"k", None)]


async def test_value_that_is_not_empty_is_no_tombstone(read):
    assert await read("k:v", key_separator=b":", empty_is_tombstone=True) == [(b"k", b"v")]


async def test_spreadsheet_is_not_sent_as_lines(read):
    with pytest.raises(CommandError, match="save it as CSV"):
        await read(b"PK\x03\x04", "a.xlsx")


@pytest.mark.parametrize("name", ["missing.csv", "."])
def test_file_that_cannot_be_read_is_named(tmp_path, name):
    with pytest.raises(CommandError, match=f"cannot read {tmp_path / name}"):
        Input(str(tmp_path / name), InputFormat())


@pytest.mark.parametrize(
    "options",
    [
        "--csv --json",
        "--no-csv --delimiter ;",
        "--delimiter ab",
        "--columns a,a",
        "--encoding base64",
        "--empty-as-tombstone",
        "a.csv --delete-keys",
        "- -",
        "--input-format json --csv",
        "--input-format json --raw",
        "--input-format jsonl --null x",
        "--timestamp-field at --delay 1s",
        "--timestamp-field at --time-format %H:%M",
        "--timestamp-field at --time-format %Y%m%d%I",
        "--timestamp-field at --time-zone Atlantis",
        "--time-zone UTC",
        "--decimal-separator , --no-schema",
    ],
)
def test_options_that_make_no_sense_are_rejected(options):
    assert CliRunner().invoke(produce, ["web", *options.split()]).exit_code == 2


async def test_table_with_one_column_needs_no_delimiter(read):
    assert rows(await read("name\nAda\nGrace Hopper\n")) == [
        {"name": "Ada"},
        {"name": "Grace Hopper"},
    ]
