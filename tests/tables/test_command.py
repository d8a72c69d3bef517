"""``ottla sql`` shows and writes results exactly, and leaves nothing that only looks complete."""

import csv
import fcntl
import io
import json
import os
import pty
import re
import signal
import struct
import subprocess
import sys
import termios
from contextlib import suppress
from pathlib import Path

import pyarrow as pa
import pyarrow.parquet as pq
import pytest

from ottla.cli.main import run
from ottla.cli.records.sql_run import HELD_BYTES_MAX, _csv_cells
from ottla.common.record.tabular import text_cell
from ottla.tables.topic import SAMPLE_ROWS
from tests.support.repository import ROOT
from tests.tables.topics import T0, wait_until

pytestmark = pytest.mark.integration

TEXTS = ["=1+1", " -2", "-2\n", "-1+2", "@a", "\tb", "＝c", 'a,"b"\nc', "", "größe", "\x1b[2J\x9b"]  # noqa: RUF001
ENDLESS = "select max(hash(range)) from range(1000000000000)"


@pytest.fixture
def sql(topics, capsysbinary):
    """Run the command in this process; return its output, or its message if it is to fail."""

    def call(*words, status=0):
        assert run(["sql", *map(str, words), "--bootstrap", topics.bootstrap]) == status
        printed = capsysbinary.readouterr()
        return printed.err.decode() if status else printed.out

    return call


def start(topics, *words, **streams):
    command = [sys.executable, "-m", "ottla", "sql", *words, "--bootstrap", topics.bootstrap]
    return subprocess.Popen(command, **streams)


def in_terminal(topics, *words):
    ours, theirs = pty.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 24, 60, 0, 0))
    environment = {k: v for k, v in os.environ.items() if k != "COLUMNS"} | {"TERM": "xterm"}
    shown = b""
    with start(topics, *words, stdout=theirs, stderr=theirs, env=environment) as process:
        os.close(theirs)
        with suppress(OSError):
            while some := os.read(ours, 65_536):
                shown += some
    os.close(ours)
    assert process.returncode == 0
    return shown.decode().replace("\r\n", "\n")


@pytest.mark.parametrize("is_exact", [False, True])
def test_cells_of_csv_follow_the_rule_of_the_console(is_exact):
    cells = _csv_cells(pa.array(TEXTS), is_exact=is_exact).to_pylist()

    assert cells == [text_cell(each, is_exact=is_exact) for each in TEXTS]


@pytest.mark.extended
def test_csv_guards_text_but_not_numbers(topics, sql):
    topic = topics.new([{"=t": "=1", "n": -1.5, "o": {"a": [1]}}, {"=t": ""}], timestamp_ms=T0)

    assert sql(f"select * exclude (_partition, _offset, _key) from {topic}", "--format", "csv") == (
        b'"\'=t","n","o","_timestamp"\n'
        b'"\'=1",-1.5,"{""a"":[1]}",2023-11-14T22:13:20Z\n'
        b'"",,,2023-11-14T22:13:20Z\n'
    )


@pytest.mark.extended
def test_every_format_keeps_the_values(topics, sql, tmp_path):
    values = [{"t": text, "n": 2**53 + 1, "mixed": [1, "x"][n % 2]} for n, text in enumerate(TEXTS)]
    query = f"select t, n, mixed from {topics.new(values)}"
    for name in ("a.csv", "a.jsonl", "a.parquet"):
        sql(query, "--output", tmp_path / name, "--exact")

    rows = csv.DictReader(io.StringIO((tmp_path / "a.csv").read_text(), newline=""))
    assert [(row["t"], int(row["n"])) for row in rows] == [(v["t"], v["n"]) for v in values]
    assert list(map(json.loads, (tmp_path / "a.jsonl").read_bytes().splitlines())) == values
    assert pq.read_table(tmp_path / "a.parquet")["t"].to_pylist() == TEXTS
    assert pq.read_table(io.BytesIO(sql(query, "--format", "parquet")))["t"].to_pylist() == TEXTS


def test_pipe_gets_one_line_per_row_with_tabs(sql):
    query = "select 1.5::decimal(3,2), e'a\\tb\\n', null, interval '1 day 90 seconds', 'x'::blob"

    assert sql(query) == b"1.50\ta\\tb\\n\t\tP1DT90S\tx\n"


@pytest.mark.extended
def test_empty_result_still_has_its_columns(sql, tmp_path):
    sql("select 1 as a where false", "-o", tmp_path / "a.parquet")

    assert sql("select 1 as a where false", "--format", "csv") == b'"a"\n'
    assert pq.read_table(tmp_path / "a.parquet").column_names == ["a"]


@pytest.mark.extended
def test_failed_query_keeps_the_old_file(topics, sql, tmp_path):
    (path := tmp_path / "a.csv").write_text("old")
    topic = topics.new([{"n": 1}] * 300 + [b"{"])

    message = sql(f"from {topic}", "-o", path, status=1)

    assert "offset 300" in message
    assert "--on-error skip" in message
    assert {each.name: each.read_text() for each in tmp_path.iterdir()} == {"a.csv": "old"}


@pytest.mark.extended
def test_restarted_query_writes_each_row_once(topics, sql, tmp_path):
    ends = [{"n": 1}] * SAMPLE_ROWS
    topic = topics.new([*ends, {"late": 1}, *ends])

    sql(f"from {topic}", "-o", tmp_path / "a.parquet")

    assert pq.read_table(tmp_path / "a.parquet")["late"].null_count == 2 * SAMPLE_ROWS
    assert sql(f"from {topic}", "--format", "jsonl").count(b'"late"') == 2 * SAMPLE_ROWS + 1


@pytest.mark.slow
def test_late_failure_in_a_pipe_is_an_error_and_leaves_parquet_unreadable(topics):
    usual = [{"text": "x" * 1_000}] * (HELD_BYTES_MAX // 1_000)
    topic = topics.new([*usual * 6, {"late": 1}, *usual])

    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with start(topics, f"from {topic}", "--format", "parquet", **streams) as process:
        content, message = process.communicate()

    assert (process.returncode, b"--infer-all" in message) == (1, True)
    with pytest.raises(pa.ArrowInvalid, match="magic bytes"):
        pq.read_table(io.BytesIO(content))


@pytest.mark.parametrize(
    ("words", "status", "message"),
    [
        (["-o", "a.xlsx"], 2, "end its name with .csv"),
        (["-o", "/nonexistent/a.csv"], 1, "cannot write /nonexistent/a.csv: No such file"),
        (["-o", "s3://bucket/a.csv"], 1, "cannot write to a bucket"),
        (["-o", "/dev/full", "--format", "csv"], 1, "No space left"),
    ],
)
def test_unusable_output_is_explained(sql, words, status, message):
    assert message in sql("select 1", *words, status=status)


def test_without_the_extra_the_install_command_is_printed(topics):
    program = "import sys; sys.modules['duckdb'] = None; from ottla.cli.main import main; main()"
    command = [sys.executable, "-c", program, "sql", "select 1", "--bootstrap", topics.bootstrap]

    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 1
    assert done.stderr.endswith("pip install '.[tables]'\n")


@pytest.mark.slow
def test_terminal_gets_progress_and_a_table_without_control_characters(topics):
    topic = topics.new([{"text": "\x1b]0;x\x07\x9b", "n": 1000}, {"text": "日本"}])

    shown = in_terminal(topics, f"select n, text from {topic}")

    assert "read 2 records" in shown or "read 4 records" in shown
    assert shown.endswith(
        "   n  text\n────  ────────────────\n1000  \\x1b]0;x\\x07\\x9b\nNULL  日本\n(2 rows)\n"
    )
    assert "\x9b" not in in_terminal(topics, f"from {topic}", "--format", "jsonl")


@pytest.mark.slow
def test_terminal_says_when_rows_are_left_out_and_stacks_wide_ones(topics):
    shown = in_terminal(topics, "select range as n, repeat('x', 70) as text from range(5000)")

    assert f"n     999\ntext  {'x' * 70}\n\nOnly the first 1,000 rows are shown" in shown


@pytest.mark.slow
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_signal_stops_a_query_and_leaves_no_file(topics, tmp_path, number):
    with start(topics, ENDLESS, "-o", tmp_path / "a.csv", stderr=subprocess.PIPE) as process:
        wait_until(lambda: any(tmp_path.iterdir()))
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(1)  # the query runs
        process.send_signal(number)
        message = process.stderr.read()

    assert (process.returncode, message.strip(), list(tmp_path.iterdir())) == (130, b"", [])


@pytest.mark.slow
def test_closed_pipe_and_limit_end_the_read_quietly(topics):
    topic = topics.new([b"x" * 100_000] * 600)
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}

    with start(topics, f"from {topic}", **streams) as process:
        process.stdout.read(1)
        process.stdout.close()
        assert (process.stderr.read(), process.wait()) == (b"", 141)
    with start(topics, f"select _offset from {topic} limit 1", **streams) as process:
        assert (process.communicate(), process.returncode) == ((b"0\n", b""), 0)


@pytest.mark.slow
@pytest.mark.timeout(300)
def test_commands_and_programs_of_the_manual_run(topics, tmp_path):
    page = (ROOT / "docs" / "tables.md").read_text()
    topics.new([{"customer": 1, "country": "DE", "amount": 11}], name="orders")
    (tmp_path / "customers.csv").write_text("customer,name\n1,Ann\n")
    (profile := tmp_path / "own.toml").write_text(f'bootstrap_servers = "{topics.bootstrap}"')
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    place = {"cwd": tmp_path, "env": {"OTTLA_PROFILE": str(profile), "PATH": path}}
    commands = "\n".join(re.findall(r"^ottla sql .*", page, re.MULTILINE))
    programs = [each for each in re.findall(r"(?s)```python\n(.*?)```", page) if "print(" in each]

    first, *_, last = subprocess.check_output(["sh", "-ec", commands], **place).splitlines()

    assert (first, last) == (b"DE\t11", b"11.00")
    assert pq.read_table(tmp_path / "orders.parquet")["name"].to_pylist() == ["Ann"]
    assert [
        subprocess.check_output([sys.executable, "-c", each], **place)
        for each in (*programs, programs[-1])
    ] == [b"rows 1\n", b"rows 1\n", b"rows 0\n"]


def test_nested_json_is_exported_as_it_was_sent(topics, sql):
    values = [{"spec": {"labels": {}, "ports": [each]}} for each in (80, "http")]

    lines = sql(f"select spec from {topics.new(values)}", "--format", "jsonl").splitlines()

    assert list(map(json.loads, lines)) == values


def test_repeated_names_are_numbered_in_files(sql):
    content = sql("select 1 a, 2 a, 3 a_1", "--format", "parquet")

    assert pq.read_table(io.BytesIO(content)).to_pylist() == [{"a": 1, "a_2": 2, "a_1": 3}]


@pytest.mark.extended
def test_types_are_specified_and_shown(topics, sql):
    topic = topics.new([{"n": "1.5", "zip": "12"}])

    shown = sql(f"describe {topic}", "--typed", "--type", "zip=text").splitlines()

    assert [line.split()[:2] for line in shown[:2]] == [[b"n", b"DOUBLE"], [b"zip", b"VARCHAR"]]


def test_sum_of_text_is_explained_in_a_few_lines_with_an_option(topics, sql):
    message = sql(f"select sum(n) from {topics.new([{'n': '1'}, {'n': 'x'}])}", status=1)

    assert "--type n=text" in message
    assert "\\t" not in message


@pytest.mark.slow
def test_plan_is_printed_line_by_line(topics, sql):
    plan = sql(f"explain select sum(n) from {topics.new([{'n': '1'}])}")

    assert (b"\\n" in plan, plan.count(b"\n") > 3) == (False, True)


@pytest.mark.slow
def test_infinite_and_ancient_dates_are_written_as_they_were_captured(topics, sql):
    days = ["infinity", "0044-03-15 BC", "2026-01-31"]
    topic = topics.new({"day": each} for each in days)

    assert sql(f"select day from {topic}", "--typed").decode().splitlines() == days
