"""``ottla schema`` reads files as editors save them, and knows their format by their names."""

import codecs

import click
import pytest

from ottla.cli.main import run
from ottla.cli.schema.files import FILE_BYTES_MAX, InvalidSchemaFileError, SchemaFile
from tests.client.schemas.fake_registry import FakeRegistry

RECORD = '{"type": "record", "name": "Größe",\n "fields": []}\n'


@pytest.fixture
def read(tmp_path):
    def read_file(name, content, schema_type=None):
        (tmp_path / name).write_bytes(content if isinstance(content, bytes) else content.encode())
        return SchemaFile(str(tmp_path / name), schema_type).read()

    return read_file


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_encoding_and_line_ends_do_not_change_the_schema(read, encoding, line_end):
    assert read("a.avsc", RECORD.replace("\n", line_end).encode(encoding)) == ("AVRO", RECORD)


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("A.AVSC", '{"type": "string"}', "AVRO"),
        ("a.proto", "message A {}", "PROTOBUF"),
        ("a.schema.json", '{"type": ["object", "null"]}', "JSON"),
        ("a.json", RECORD, "AVRO"),
        ("a.json", '["null", "int"]', "AVRO"),
    ],
)
def test_format_follows_from_the_name(read, name, text, expected):
    assert read(name, text)[0] == expected


def test_type_option_overrides_the_name(read):
    assert read("a.json", RECORD, "json")[0] == "JSON"


def test_unknown_format_asks_for_the_type_option(read):
    with pytest.raises(click.UsageError, match="specify --type"):
        read("a.txt", RECORD)


@pytest.mark.parametrize(
    ("content", "words"),
    [
        (RECORD.encode("cp1252"), "save it as UTF-8"),
        ('"int"'.encode("utf-16-le"), "save it as UTF-8"),
        (codecs.BOM_UTF8 + b" \r\n", "is empty"),
        (b"x" * (FILE_BYTES_MAX + 1), "is larger than"),
    ],
    ids=["code page", "no mark", "empty", "large"],
)
def test_file_without_a_schema_is_rejected(read, content, words):
    with pytest.raises(InvalidSchemaFileError, match=words):
        read("a.avsc", content)


@pytest.mark.parametrize(
    "arguments",
    [
        "show",
        "show s --id 1",
        "show s --version 0",
        "list s --prefix a",
        "diff s 1 2 --file a.avsc",
        "check s a.avsc --reference money",
        "compatibility --set FULL --reset",
        "compatibility --set SOME",
        "copy",
        "show \udcff",
        "list --prefix \udcff",
    ],
)
def test_wrong_arguments_have_status_2_and_send_no_request(arguments):
    with FakeRegistry() as fake:
        assert run(["schema", *arguments.split(), "--schema-registry", fake.url]) == 2
    assert fake.requests == []
