"""``ottla produce`` reads gzip files and folders whole, and types CSV by all its cells."""

import gzip
import json
import os
import random
import tarfile
from datetime import UTC, date
from functools import partial

import pytest

from ottla.cli.failure import CommandError
from ottla.cli.records.cell_times import TimeFormat
from ottla.cli.records.cells import CellFormat
from ottla.cli.records.csv_types import CsvTypes
from ottla.cli.records.inputs import InputFormat, open_inputs
from ottla.cli.records.line_records import BadLineError
from ottla.cli.records.parquet_folders import folder_columns
from ottla.common.record.tabular import text_cell

LONG = gzip.compress(random.Random(1).randbytes(400_000).hex("\n", 40).encode(), 1)


async def lines_of(path, **options):
    (source,) = open_inputs([str(path)], InputFormat(**options))
    return source.syntax, [line async for lines in source.lines(source.parser()) for line in lines]


@pytest.mark.parametrize(("name", "syntax"), [("a.CSV.gz", "csv"), ("a.log.1", "lines")])
async def test_every_member_of_a_gzip_file_is_read(tmp_path, name, syntax):
    (tmp_path / name).write_bytes(gzip.compress(b"a\r\n") + LONG)

    content = b"a\r\n" + gzip.decompress(LONG)
    assert await lines_of(tmp_path / name) == (syntax, content.splitlines(keepends=syntax == "csv"))


async def test_gzip_in_a_pipe_is_decompressed():
    reading, writing = os.pipe()
    os.write(writing, gzip.compress(b"{}\n"))
    os.close(writing)

    assert await lines_of(f"/dev/fd/{reading}", syntax="jsonl") == ("jsonl", [b"{}"])
    os.close(reading)


async def test_raw_input_is_not_decompressed(tmp_path):
    (tmp_path / "a.gz").write_bytes(LONG)

    assert b"\n".join((await lines_of(tmp_path / "a.gz", is_raw=True))[1]) == LONG


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (LONG[:-9], "cannot decompress"),
        (LONG[:-8] + bytes(8), "cannot decompress"),
    ],
    ids=["truncated", "checksum"],
)
async def test_gzip_file_that_is_not_whole_is_rejected(tmp_path, content, problem):
    (tmp_path / "a.gz").write_bytes(content)

    with pytest.raises(CommandError, match=problem):
        await lines_of(tmp_path / "a.gz")


async def test_archive_in_gzip_is_not_cut_into_lines(tmp_path):
    (tmp_path / "a.tar.gz").write_bytes(gzip.compress(tarfile.TarInfo("a").tobuf()))

    with pytest.raises(BadLineError, match="is not UTF-8 text"):
        await lines_of(tmp_path / "a.tar.gz")


@pytest.mark.parametrize(
    ("name", "problem"),
    [("_delta_log", "deleted rows"), ("a.csv", "not a Parquet file"), ("_SUCCESS", "no Parquet")],
)
def test_folder_that_is_not_plain_parquet_is_rejected(tmp_path, name, problem):
    (tmp_path / name).touch()

    with pytest.raises(CommandError, match=problem):
        open_inputs([str(tmp_path)], InputFormat())


@pytest.mark.parametrize(
    "values", [[9, -10], ["01", "12"], ["1.1", "1.10"], [date(2026, 1, 31)], ["2026-02-31"]]
)
def test_partition_column_has_the_type_of_all_its_folders(values):
    found = folder_columns(f"sales/x={each}/y=1.parquet" for each in values)

    assert list(found.values()) == [{"x": each} for each in values]


def typed(cells, delimiter=";", **spelling):
    """Return the values that a column's cells become, and the notes."""
    options = InputFormat(cells=CellFormat(is_typed=True, **spelling))
    lines = [f"id{delimiter}x".encode(), *(f"1{delimiter}{each}".encode() for each in cells)]
    found, parser = CsvTypes(options.cells), options.parser("a.csv")
    parser.observe = partial(found.observe, "a.csv")
    parser.records(lines)
    parser.end()
    parser = options.parser("a.csv", found.columns())
    records = parser.records(lines) + parser.end()
    return [json.loads(each.value)["x"] for each in records], " ".join(found.notes())


def doubt(cells, **spelling):
    with pytest.raises(CommandError, match="Nothing was sent") as raised:
        typed(cells, **spelling)
    return str(raised.value)


@pytest.mark.parametrize(
    ("cells", "spelling", "values"),
    [
        (["9.4", "", "-35", "1e3", "9007199254740993"], {}, [9.4, None, -35, 1000, 2**53 + 1]),
        (["TRUE", "false"], {}, [True, False]),
        (["a", "", " "], {}, ["a", None, " "]),
        (["1", "NA"], {"nulls": ("NA",)}, [1, None]),
        (["1.234,5"], {"decimal_separator": ","}, [1234.5]),
        (["31.01.2026"], {"times": TimeFormat(formats=("%d.%m.%Y",))}, ["2026-01-31"]),
        (["2026-01-31 12:00"], {"times": TimeFormat(zone=UTC)}, ["2026-01-31T12:00:00+00:00"]),
    ],
)
def test_column_gets_the_type_of_its_cells(cells, spelling, values):
    assert typed(cells, **spelling)[0] == values


@pytest.mark.parametrize("odd", ["007", "+49301234567", "1" * 20])
def test_one_late_identifier_keeps_a_column_text(odd):
    cells = ["1"] * 200 + [odd]

    assert typed(cells)[0] == cells


@pytest.mark.parametrize(
    "cell",
    [
        "$1,200.50",
        "12 %",
        "01/02/2026",
        "31 Jan 2026",
        "02-Feb-2026",
        "31.12.25",
        "10:30 PM",
    ],
)
def test_formatted_column_fails_unless_it_is_specified_as_text(cell):
    assert f"would stay text, because '{cell}'" in doubt([cell])
    assert typed([cell], texts=("x",))[0] == [cell]


def test_cell_that_keeps_numbers_text_is_named():
    assert "'x' would stay text, because 'few' in line 4 of a.csv" in doubt(["1", "2", "few"])


@pytest.mark.parametrize("word", ["NA", "#N/A", "NULL", r"\N", "NaN"])
def test_word_for_a_missing_number_is_null(word):
    assert typed(["99", word, "375"])[0] == [99, None, 375]


@pytest.mark.parametrize("word", ["-", "nil"])
def test_word_that_may_mean_zero_fails_unless_it_is_specified_as_null(word):
    assert f"{word!r} in line 3 of a.csv may be missing or zero" in doubt(["99", word])
    assert typed(["99", word], nulls=(word,))[0] == [99, None]


@pytest.mark.parametrize("cells", [["EU", "NA"], ["NA"], ["2026-01-31", "NA"]])
def test_word_for_a_missing_value_stays_in_a_column_that_is_sent_as_text(cells):
    assert typed(cells)[0] == cells


@pytest.mark.parametrize(
    ("cells", "spelling"),
    [
        (["17.1", "17.10"], {}),
        (["12E3", "12000"], {}),
        (["+5", "5"], {}),
        (["05.3", "5.3"], {}),
        ([str(2**63 + 1), str(2**63 + 2)], {}),
        (["0.1", "0.10000000000000000001"], {}),
        (["1.200", "1200"], {"decimal_separator": ","}),
    ],
)
def test_different_cells_that_become_equal_are_both_named(cells, spelling):
    assert "'{}' and '{}' in line 3".format(*cells) in doubt(cells, **spelling)


def test_spellings_of_a_value_are_equal_in_a_column_that_cannot_be_meant_as_text():
    assert typed(["17.1", "17.10"], numbers=("x",))[0] == [17.1, 17.1]
    assert typed(["TRUE", "true"])[0] == [True, True]


def test_column_that_is_specified_as_numbers_does_not_stay_text():
    assert "'007' in line 3 of a.csv, which is not a plain" in doubt(["1", "007"], numbers=("x",))


def test_integers_that_only_a_float_would_unite_are_no_doubt():
    assert typed([2**53, 2**53 + 1, 2**53])[0] == [2**53, 2**53 + 1, 2**53]


@pytest.mark.parametrize("cell", ["1,5", "1.234", "1,234.50", "12 000,00"])
def test_number_that_depends_on_the_country_is_rejected(cell):
    with pytest.raises(CommandError, match=r"'x' has .* line 3 .*--decimal-separator"):
        typed(["1", cell])


def test_point_that_may_separate_thousands_is_rejected_whatever_the_delimiter():
    with pytest.raises(CommandError, match=r"'x' has '1.200' in line 3 .*--decimal-separator"):
        typed(["950", "1.200"], delimiter=",")


@pytest.mark.parametrize("text", ["-5.5", "+1e-3", "-1.234,5", "-.5", "-3%"])
def test_number_with_a_sign_is_exported_unchanged(text):
    assert text_cell(text) == f'"{text}"'


@pytest.mark.parametrize("text", ["-1+2", "-E1", "-1\n", "-", "=1", "-1,A1", "-1;=A1"])
def test_formula_that_begins_like_a_number_is_guarded(text):
    assert text_cell(text) == f'"\'{text}"'
