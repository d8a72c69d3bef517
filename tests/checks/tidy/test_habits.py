"""The code keeps the habits that a linter does not know: sizes, theories, and nothing left over."""

import ast
import io
import re
import tokenize
import tomllib
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path
from typing import NamedTuple

from tests.support.outcomes import error_of
from tests.support.repository import ROOT

PACKAGE = ROOT / "ottla"
GENERATED = (PACKAGE / "v1", PACKAGE / "common/wire/messages")

FUNCTION_LINES_MAX = 70
FILE_CODE_LINES_MAX = 600  # without imports, docstrings, comments and blank lines
NOT_CODE = {
    tokenize.COMMENT,
    tokenize.NL,
    tokenize.NEWLINE,
    tokenize.INDENT,
    tokenize.DEDENT,
    tokenize.ENDMARKER,
}

# Written in two halves, so that this file does not find itself.
UNFINISHED = re.compile(r"\b(" + "TO" + "DO|FIX" + "ME|XX" + r"X)\b")

MAY_CATCH_EVERYTHING = {
    ROOT / "simulation/machines/threads.py",
    PACKAGE / "broker/kafka/network/pipeline.py",  # a handler's bug is logged as an incident
    PACKAGE / "cluster/rpc/follow/port.py",  # the same, for a follower's call
    PACKAGE / "client/worker/handler.py",  # a job's exception fails only that job
    PACKAGE / "django/outbox_watch.py",  # a driver or a router may raise anything
    PACKAGE / "client/keys/keys.py",  # raises it as the cause of a DeserializationError
    PACKAGE / "client/sockets/caller_loop.py",  # passes on the exception of a thread
    PACKAGE / "celery/_internal/workflows.py",  # a body that cannot be sent fails its chord
    PACKAGE / "celery/_internal/ends.py",  # unpickling may raise anything
    PACKAGE / "client/end_watch.py",  # logs the error of the application's handler, and retries
    PACKAGE / "streams/dead_letters.py",  # a deserializer may raise anything
    PACKAGE / "streams/stages.py",  # asks on_processing_error, and raises unless it suppresses
    PACKAGE / "broker/http/port/application_process.py",  # the broker logs a page's bug
    PACKAGE
    / "broker/http/port/server.py",  # logs the bug of a page or an API, and responds with 500
    PACKAGE / "cluster/replicas/replication/send_queue.py",  # raises it in the stream's task
    # A value is read back before it is sent, and the application's validators may raise anything.
    PACKAGE / "client/serialization.py",
    PACKAGE / "client/producer/declaring.py",
    PACKAGE / "client/schemas/writing.py",
    PACKAGE / "common/schemas/codec/reviewing.py",
    PACKAGE / "streams/schemas.py",
}
MAY_PRINT = ("ottla.cli.", "simulation.report")
MAY_WARN = {  # Any new warning breaks the programs that turn warnings into errors; log it instead.
    PACKAGE / "celery/_internal/routing.py",  # as kombu's own transports do
}
FOUND_BY_CONVENTION = {
    "ottla.__main__",
    "ottla.django.apps",
    "ottla.django.management.commands.ottla_worker",
    "ottla.django.migrations.0001_initial",
    "ottla.django.models",
    "ottla.tools.loading.__main__",
    "simulation.__main__",
}


class Module(NamedTuple):
    """One file of ours."""

    path: Path
    text: str
    tree: ast.Module

    @property
    def name(self) -> str:
        """As it is imported."""
        parts = self.path.relative_to(ROOT).with_suffix("").parts
        return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)

    def place(self, node: ast.stmt | ast.expr | ast.ExceptHandler | None = None) -> str:
        """Where to look."""
        path = self.path.relative_to(ROOT)
        return f"{path}:{node.lineno}" if node is not None else str(path)


def read_modules(*folders: str) -> list[Module]:
    found = []
    for folder in folders:
        for path in sorted((ROOT / folder).rglob("*.py")):
            if not any(path.is_relative_to(generated) for generated in GENERATED):
                text = path.read_text()
                found.append(Module(path, text, ast.parse(text, path)))
    return found


ALL = read_modules("ottla", "simulation", "tests", "scripts", "benchmarks", "compat", "examples")
OURS = [module for module in ALL if module.name.startswith(("ottla", "simulation"))]


@cache
def statements(tree: ast.Module) -> list[ast.AST]:
    """Like ``ast.walk`` without expressions, which are most nodes and contain no statements."""
    found: list[ast.AST] = list(tree.body)
    for node in found:  # grows
        for block in ("body", "handlers", "cases", "orelse", "finalbody"):
            found += getattr(node, block, ())
    return found


def functions(tree: ast.Module) -> Iterator[ast.FunctionDef | ast.AsyncFunctionDef]:
    for node in statements(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield node


def body_lines(function: ast.FunctionDef | ast.AsyncFunctionDef) -> int:
    """From ``def`` to the end; decorators stand before it and are data."""
    assert function.end_lineno is not None
    return function.end_lineno - function.lineno + 1


def code_lines(module: Module) -> int:
    """Lines that do something; of a file that is short anyway, all of them."""
    if (all_lines := module.text.count("\n")) <= FILE_CODE_LINES_MAX:
        return all_lines
    lines: set[int] = set()
    for token in tokenize.generate_tokens(io.StringIO(module.text).readline):
        if token.type not in NOT_CODE:
            lines.update(range(token.start[0], token.end[0] + 1))
    for node in statements(module.tree):
        if isinstance(node, ast.Import | ast.ImportFrom) or (
            isinstance(node, ast.Expr)
            and isinstance(node.value, ast.Constant)
            and isinstance(node.value.value, str)
        ):
            lines.difference_update(range(node.lineno, (node.end_lineno or node.lineno) + 1))
    return len(lines)


def imported_names(tree: ast.Module) -> Iterator[str]:
    """Every module that may be meant by an import statement."""
    for node in statements(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield alias.name
        elif isinstance(node, ast.ImportFrom) and node.module is not None:
            yield node.module
            for alias in node.names:
                yield f"{node.module}.{alias.name}"


@cache
def is_there(package: str, name: str) -> bool:
    """Whether ``from package import name`` can work, by the files alone."""
    path = ROOT.joinpath(*package.split("."))
    if path.with_suffix(".py").exists() or (path / name).is_dir() or (path / f"{name}.py").exists():
        return True
    package_file = path / "__init__.py"
    return package_file.exists() and name in package_file.read_text()


def handlers_of_everything(tree: ast.Module) -> Iterator[ast.ExceptHandler]:
    for node in statements(tree):
        if isinstance(node, ast.ExceptHandler):
            caught = node.type.elts if isinstance(node.type, ast.Tuple) else [node.type]
            if any(kind is None or ast.unparse(kind) == "Exception" for kind in caught):
                yield node


def calls_of_print(tree: ast.Module) -> Iterator[ast.Call]:
    for node in ast.walk(tree):
        if (
            isinstance(node, ast.Call)
            and isinstance(node.func, ast.Name)
            and node.func.id == "print"
        ):
            yield node


def test_module_opens_with_its_theory() -> None:
    assert [module.place() for module in OURS if not ast.get_docstring(module.tree)] == []


def test_test_file_opens_with_the_sentence_it_proves() -> None:
    tests = [module for module in ALL if module.path.name.startswith("test_")]

    assert [module.place() for module in tests if not ast.get_docstring(module.tree)] == []


def test_file_has_at_most_600_lines_of_code() -> None:
    long = {
        module.place(): lines
        for module in ALL
        if (lines := code_lines(module)) > FILE_CODE_LINES_MAX
    }

    assert long == {}


def test_function_has_at_most_70_lines() -> None:
    long = [
        module.place(function)
        for module in ALL
        for function in functions(module.tree)
        if body_lines(function) > FUNCTION_LINES_MAX
    ]

    assert long == []


def test_nothing_is_left_for_later() -> None:
    assert [module.place() for module in ALL if UNFINISHED.search(module.text)] == []


def test_no_handler_swallows_everything() -> None:
    caught = [
        module.place(handler)
        for module in OURS
        if module.path not in MAY_CATCH_EVERYTHING
        for handler in handlers_of_everything(module.tree)
    ]

    assert caught == []


def test_only_the_command_line_prints() -> None:
    printed = [
        module.place(call)
        for module in OURS
        if "print(" in module.text and not module.name.startswith(MAY_PRINT)
        for call in calls_of_print(module.tree)
    ]

    assert printed == []


def test_no_further_module_issues_warnings() -> None:
    pattern = re.compile(r"\bwarnings\.warn\w*\(|^from warnings import", re.MULTILINE)

    assert {module.path for module in OURS if pattern.search(module.text)} == MAY_WARN


def test_what_is_imported_from_our_folders_is_there() -> None:
    """Types are checked in the source alone, and changes do not run all benchmarks."""
    folders = ("ottla", "simulation", "tests", "benchmarks", "compat")
    missing = [
        f"{module.place(node)} {node.module}"
        for module in ALL
        for node in statements(module.tree)
        if isinstance(node, ast.ImportFrom) and node.module is not None
        for alias in node.names
        if node.module.partition(".")[0] in folders and not is_there(node.module, alias.name)
    ]

    assert missing == []


def test_every_module_is_used() -> None:
    """By another module, as an entry point, or by name in the list of lazy commands."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    used = {place.partition(":")[0] for place in project["scripts"].values()}
    used |= {name for module in ALL for name in imported_names(module.tree)}
    for module in OURS:
        used |= set(re.findall(r'"(ottla(?:\.\w+)+):\w+"', module.text))

    names = {module.name for module in OURS if module.path.name != "__init__.py"}

    assert sorted(names - used - FOUND_BY_CONVENTION) == []


def test_modules_import_each_other_in_no_circle() -> None:
    """Not for types either: what two modules need of each other belongs in a third."""
    names = {module.name for module in ALL}
    imported = {
        module.name: {name for name in imported_names(module.tree) if name in names}
        for module in ALL
        if module.path.name != "__init__.py"
    }

    assert error_of(TopologicalSorter(imported).prepare) is None


def test_no_text_has_the_marks_of_two_changes_that_met() -> None:
    texts = [
        path
        for pattern in ("*", ".ci/*", "docs/*.md", "proto/**/*")
        for path in ROOT.glob(pattern)
        if path.is_file()
    ]

    assert [
        path.relative_to(ROOT)
        for path in texts
        if re.search(rb"^(<{7}|>{7}) ", path.read_bytes(), re.MULTILINE)
    ] == []
