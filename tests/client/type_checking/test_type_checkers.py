"""mypy and pyright, in strict mode, infer the types of records and accept released programs.

The gate has mypy check ``programs/typed.py`` together with the source.
"""

import json
import runpy
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Generic, TypeVar, get_args

import pytest

from ottla import client
from ottla.client import blocking
from ottla.client.serialization import deserializer_for, to_bytes
from ottla.client.settings import COMPRESSION_CODECS, REQUIRED_ACKS, Acks, CompressionType
from tests.support.outcomes import error_of
from tests.support.repository import ROOT

PROGRAMS = Path(__file__).with_name("programs")

for_each_client = pytest.mark.parametrize(
    "kind", [client.Consumer, blocking.Consumer, client.Keys, blocking.Keys]
)


def output_of(*arguments, directory):
    command = [sys.executable, "-m", *map(str, arguments)]
    ended = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
    assert ended.returncode in (0, 1), ended.stdout + ended.stderr
    return ended.stdout


def mypy(directory):
    settings = f"[mypy]\nstrict = True\nmypy_path = {ROOT}\n[mypy-ottla.*]\nignore_errors = True\n"
    (directory / "mypy.ini").write_text(settings)
    lines = output_of("mypy", "--output=json", ".", directory=directory).splitlines()
    for each in map(json.loads, filter(None, lines)):
        if each["severity"] == "error":
            yield each["file"], each["line"], each["message"]


def pyright(directory):
    if shutil.which("node") is None:
        pytest.skip("pyright needs Node.js, which is not installed")
    settings = {"typeCheckingMode": "strict", "extraPaths": [str(ROOT)]}
    (directory / "pyrightconfig.json").write_text(json.dumps(settings))
    report = output_of(
        "pyright", "--outputjson", "--pythonpath", sys.executable, directory=directory
    )
    for each in json.loads(report)["generalDiagnostics"]:
        yield each["file"], each["range"]["start"]["line"] + 1, each["message"]


@pytest.fixture(scope="module", params=[mypy, pyright])
def errors(request, tmp_path_factory):
    """The checker's messages, by program and line."""
    directory = tmp_path_factory.mktemp("programs")
    found = {}
    for program in PROGRAMS.glob("*.py"):
        shutil.copy(program, directory)
        found[program.name] = {}
    for file, line, message in request.param(directory):
        found[Path(file).name][line] = message
    return found


@pytest.mark.slow
@pytest.mark.timeout(300)
class TestChecker:
    def test_types_reach_records_batches_keys_and_jobs(self, errors):
        assert errors["typed.py"] == {}

    def test_program_for_an_earlier_release_still_passes(self, errors):
        assert errors["released.py"] == {}

    def test_each_mistake_is_reported(self, errors):
        lines = (PROGRAMS / "mistakes.py").read_text().splitlines()
        wrong = [number for number, line in enumerate(lines, 1) if line.endswith("# wrong")]

        assert sorted(errors["mistakes.py"]) == wrong


@pytest.mark.parametrize("program", ["typed.py", "released.py"])
def test_annotations_and_subclasses_are_valid_at_run_time(program):
    assert error_of(runpy.run_path, str(PROGRAMS / program)) is None


@for_each_client
def test_client_with_type_arguments_can_be_created(kind):
    assert type(kind[str, int]("orders", key_type=str, value_type=int)) is kind


@for_each_client
def test_subclass_of_a_client_may_name_generic_as_its_first_base(kind):
    class Typed(Generic[TypeVar("T")], kind):  # noqa: PYI059
        pass

    assert isinstance(Typed[int]("orders"), kind)


def test_record_can_be_sent_as_a_value_and_read_back():
    record = client.KeyRecord(
        topic="orders",
        partition=0,
        offset=7,
        timestamp_ms=1,
        key="anna",
        value={"total": 3},
        headers=(),
        incarnation="first",
    )

    assert deserializer_for(client.KeyRecord)(to_bytes("value", record, None)) == record


def test_literals_name_every_value_of_their_settings():
    assert {*get_args(CompressionType), None} == set(COMPRESSION_CODECS)
    assert {str(each) for each in get_args(Acks)} == set(map(str, REQUIRED_ACKS))
