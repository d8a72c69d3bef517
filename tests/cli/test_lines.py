"""Input becomes lines, all of them, every byte, whatever is at its other end."""

import asyncio
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ottla.cli.records.line_records import BadLineError, key_parser
from ottla.cli.records.lines import (
    LINE_BYTES_MAX,
    LineReader,
    LineTooLongError,
    RawLines,
    TextLines,
)


class Pipe:
    """A pipe whose read end is read by a :class:`LineReader`."""

    def __init__(self) -> None:
        self.read_end, self.write_end = os.pipe()

    def write(self, content: bytes) -> None:
        os.write(self.write_end, content)

    def end(self) -> None:
        os.close(self.write_end)
        self.write_end = -1


@pytest.fixture
def pipe() -> Iterator[Pipe]:
    pipe = Pipe()
    yield pipe
    if pipe.write_end >= 0:
        pipe.end()
    # The read end stays: a thread may be reading it, and its number must not mean another file.


async def read_all(descriptor: int) -> list[bytes]:
    return [line async for lines in LineReader(descriptor, RawLines()).chunks() for line in lines]


@given(st.lists(st.binary(max_size=20)))
def test_chunks_cut_anywhere_give_the_same_lines(chunks: list[bytes]) -> None:
    splitter = RawLines()
    whole = b"".join(chunks)

    lines = [line for chunk in chunks if chunk for line in splitter.split(chunk)]
    lines += splitter.end()

    assert b"\n".join(lines) == whole.removesuffix(b"\n") or (not lines and whole == b"")
    assert len(lines) == whole.count(b"\n") + (not whole.endswith(b"\n") and whole != b"")


@pytest.mark.extended
def test_line_without_an_end_cannot_grow_for_ever() -> None:
    splitter = RawLines()
    splitter.split(b"x" * LINE_BYTES_MAX)

    with pytest.raises(LineTooLongError):
        splitter.split(b"x")


def test_line_that_comes_in_many_pieces_is_whole() -> None:
    splitter = RawLines()
    pieces = [b"ab", b"cd", b"ef\ngh"]

    assert [line for piece in pieces for line in splitter.split(piece)] == [b"abcdef"]
    assert splitter.end() == [b"gh"]


def as_text(*chunks: bytes, **options) -> tuple[list[bytes], str]:
    """Return the lines, and what was left out of them."""
    splitter = TextLines(**options)
    lines = [line for chunk in chunks for line in splitter.split(chunk)]
    return lines + splitter.end(), splitter.left_out


def test_text_of_windows_has_lines_without_mark_and_return() -> None:
    assert as_text(b"\xef\xbb\xbfa:1\r", b"\nb:2\r\n\r\nlast") == (
        [b"a:1", b"b:2", b"", b"last"],
        r"the \r of line ends",
    )


def pieces_of(content, size):
    return [content[start : start + size] for start in range(0, len(content), size)]


@pytest.mark.parametrize("size", [1, 3, 1_000])
@pytest.mark.parametrize(
    ("written", "specified"),
    [
        ("utf-8", None),
        ("utf-16-le", None),
        ("utf-16-be", None),
        ("utf-16-le", "cp1252"),
        ("utf-8", "cp1252"),
        ("utf-32-le", "utf-32"),
        ("utf-32-be", "utf-32-be"),
    ],
)
def test_byte_order_mark_gives_the_encoding_wherever_the_chunks_end(written, specified, size):
    content = "\ufeffgrüße\r\n\ufeff€ 𝄞".encode(written)

    lines, _ = as_text(*pieces_of(content, size), encoding=specified)

    assert lines == ["grüße".encode(), "€ 𝄞".encode()]


@pytest.mark.parametrize("size", [1, 3, 1_000])
@pytest.mark.parametrize(
    ("content", "line", "options"),
    [
        ("a\r\nb\r\nWrocław\r\nc".encode("cp1250"), 3, {}),
        ("a\rb\rWrocław\rc".encode("cp1250"), 3, {"splits_at_cr": True}),
        ("a\nü".encode()[:-1], 2, {}),
        ("a\nb\n".encode("utf-16")[:-1], 2, {}),
        (b"a\n\x81\n", 2, {"encoding": "cp1252"}),
        ("a\nb\n".encode("utf-16-le"), 1, {}),
        ("a\nb\n".encode("utf-16-le"), 1, {"encoding": "utf-16"}),
        ("a\nb\n".encode("utf-32"), 1, {}),
        (b"a\n\0b\r\n", 2, {}),
    ],
)
def test_first_line_that_is_not_text_is_named_wherever_the_chunks_end(content, line, options, size):
    with pytest.raises(BadLineError, match=r"--encoding.*--raw") as rejected:
        as_text(*pieces_of(content, size), **options)

    assert rejected.value.line == line


def test_first_line_that_is_shorter_than_a_byte_order_mark_is_not_held_back():
    assert TextLines().split(b"1\n") == [b"1"]


@given(st.lists(st.text("a\r\n", min_size=1, max_size=4)))
def test_every_cr_ends_a_line_on_request_wherever_the_chunks_end(chunks: list[str]) -> None:
    lines, _ = as_text(*(chunk.encode() for chunk in chunks), splits_at_cr=True)

    assert lines == "".join(chunks).encode().splitlines()


@given(st.lists(st.text("a\r\n", min_size=1, max_size=4)))
def test_cr_inside_a_line_is_data_if_the_input_has_an_lf(chunks):
    lines, _ = as_text(*(chunk.encode() for chunk in chunks), b"\n")

    assert lines == re.split(rb"\r?\n", "".join(chunks).encode() + b"\n")[:-1]


def test_input_with_cr_but_no_lf_is_rejected_with_the_option_that_splits_it():
    with pytest.raises(BadLineError, match="--split-at-cr"):
        as_text(b"a\rb", b"\r\rlast")


async def test_file_is_read_to_its_end(tmp_path: Path) -> None:
    path = tmp_path / "lines"
    path.write_bytes(b"a\r\n\n\x00\xff\nlast")
    with path.open("rb") as file:
        assert await read_all(file.fileno()) == [b"a\r", b"", b"\x00\xff", b"last"]


@pytest.mark.extended
async def test_large_file_is_read_whole(tmp_path: Path) -> None:
    path = tmp_path / "lines"
    lines = [b"%d" % number for number in range(200_000)]
    path.write_bytes(b"\n".join(lines) + b"\n")
    with path.open("rb") as file:
        assert await read_all(file.fileno()) == lines


async def test_nothing_is_no_line(tmp_path: Path) -> None:
    path = tmp_path / "nothing"
    path.touch()
    with path.open("rb") as file:
        assert await read_all(file.fileno()) == []


async def test_pipe_gives_lines_as_they_come(pipe: Pipe) -> None:
    chunks = LineReader(pipe.read_end, RawLines()).chunks()
    pipe.write(b"first\nsec")

    assert await anext(chunks) == [b"first"]
    pipe.write(b"ond\n")
    assert await anext(chunks) == [b"second"]
    pipe.end()
    assert [lines async for lines in chunks] == []


async def test_stop_ends_a_wait_for_a_pipe(pipe: Pipe) -> None:
    reader = LineReader(pipe.read_end, RawLines())
    waiting = asyncio.ensure_future(anext(reader.chunks(), None))
    await asyncio.sleep(0)

    reader.stop()

    async with asyncio.timeout(5):
        assert await waiting is None


async def test_stop_before_reading_reads_nothing(pipe: Pipe) -> None:
    reader = LineReader(pipe.read_end, RawLines())
    reader.stop()
    pipe.write(b"line\n")

    assert [lines async for lines in reader.chunks()] == []


async def test_half_a_line_is_not_one_if_it_is_stopped(pipe: Pipe) -> None:
    reader = LineReader(pipe.read_end, RawLines())
    chunks = reader.chunks()
    pipe.write(b"whole\nha")
    assert await anext(chunks) == [b"whole"]

    reader.stop()

    assert [lines async for lines in chunks] == []


async def test_reader_leaves_the_descriptor_as_it_was(pipe: Pipe) -> None:
    chunks = LineReader(pipe.read_end, RawLines()).chunks()
    pipe.write(b"line\n")
    await anext(chunks)

    assert os.get_blocking(pipe.read_end)


async def test_descriptor_that_cannot_be_read_is_an_error(tmp_path: Path) -> None:
    directory = os.open(tmp_path, os.O_RDONLY)
    try:
        with pytest.raises(IsADirectoryError):
            await read_all(directory)
    finally:
        os.close(directory)


def test_key_ends_at_the_first_separator() -> None:
    parse = key_parser(b"::")
    assert parse is not None

    record = parse(b"a::b::c")

    assert record is not None
    assert (record.key, record.value) == (b"a", b"b::c")


def test_key_and_value_may_be_empty() -> None:
    parse = key_parser(b":")
    assert parse is not None

    record = parse(b":")

    assert record is not None
    assert (record.key, record.value) == (b"", b"")


def test_line_without_a_separator_is_refused() -> None:
    parse = key_parser(b"\t")
    assert parse is not None

    with pytest.raises(ValueError, match=r"has no key separator '\\t'; put a key before each"):
        parse(b"line")


def test_blank_line_without_a_separator_is_left_out() -> None:
    parse = key_parser(b":")
    assert parse is not None

    assert parse(b" ") is None


def test_no_separator_is_no_parser() -> None:
    assert key_parser(None) is None
