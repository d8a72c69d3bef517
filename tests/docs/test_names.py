"""Log events, invariants, metrics and files of tests have the names by which pages call them."""

import ast
import builtins
import re
from collections.abc import Iterator
from pathlib import Path

import ottla.client
from tests.support.repository import ROOT

DOCS = ROOT / "docs"
SOURCE = ROOT / "ottla"


def found(expression: str, folder: Path, kind: str = "*.py") -> Iterator[str | tuple[str, ...]]:
    """Yield what the expression finds in the files below a folder."""
    for path in folder.rglob(kind):
        yield from re.findall(expression, path.read_text(), re.MULTILINE)


def test_every_warning_and_error_of_the_log_is_explained_and_no_other() -> None:
    page = (DOCS / "troubleshooting.md").read_text()
    rows = re.findall(r"^\| (`[^|]+) \| ([WE]) \|", page, re.MULTILINE)
    explained = {
        (name, severity) for cell, severity in rows for name in re.findall(r"`(\w+\.\w+)`", cell)
    }
    declared = set(found(r'= Event\(\s*"([\w.]+)",\s*Severity\.([WE])', SOURCE))

    assert explained == declared - {("log.partition_recovered", "W")}  # an example in a docstring


def test_every_invariant_of_the_simulation_is_explained() -> None:
    names = set(found(r'^.*(?<!cast\()"([A-Z][a-z]+[A-Z]\w+)"', ROOT / "simulation"))
    modules = (ast.parse(path.read_text()) for path in (ROOT / "simulation").rglob("*.py"))
    docstrings = "".join(ast.get_docstring(module) or "" for module in modules)

    assert {name for name in names if f"``{name}``" not in docstrings} <= {"LogAppendTime"}


def test_every_metric_that_a_page_names_exists() -> None:
    # Those of partitions and directories are put together from their beginning and their end.
    named = set(
        re.findall(
            r"`ottla_(?:partitions_|directory_)?(\w+)`", (DOCS / "monitoring.md").read_text()
        )
    )
    code = "".join(path.read_text() for path in SOURCE.rglob("*.py"))

    assert {name for name in named if name not in code} == set()


def test_every_file_of_tests_that_a_page_names_exists() -> None:
    named = set(found(r"`(test_\w+\.py)`", DOCS, "*.md"))

    assert named - {path.name for path in (ROOT / "tests").rglob("test_*.py")} == set()


def test_the_guide_to_the_grpc_api_names_every_service() -> None:
    page = (DOCS / "grpc-api.md").read_text()
    services = set(found(r"^service (\w+)", ROOT / "proto" / "ottla" / "v1", "*.proto"))

    assert services
    assert set(re.findall(r"\[`([A-Z]\w+)`\]\(\S+\.proto\)", page)) == services


def test_every_file_and_folder_of_the_project_that_a_page_names_exists() -> None:
    pages = [*ROOT.glob("[ARC]*.md"), *DOCS.glob("*.md")]
    named = {
        (page.name, path)
        for page in pages
        if page.name != "CHANGELOG.md"
        for path in re.findall(
            r"`((?:ottla|tests|scripts|compat|proto)/[\w./-]+)`", page.read_text()
        )
    }

    assert {(page, path) for page, path in named if not (ROOT / path).exists()} == set()


def test_client_exports_every_error_that_its_page_lists() -> None:
    named = set(re.findall(r"`([A-Z]\w+Error)`", (DOCS / "python-client.md").read_text()))

    assert named - set(dir(builtins)) - set(ottla.client.__all__) == set()
