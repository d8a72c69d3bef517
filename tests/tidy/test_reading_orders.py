"""A large package says in which order to read it, and names only modules that it has."""

import ast
import re

from tests.repository import ROOT

PACKAGE = ROOT / "ottla"
GENERATED = (PACKAGE / "v1", PACKAGE / "wire" / "messages")
LARGE_MODULES_MIN = 10

DOCSTRINGS = {
    path.parent: ast.get_docstring(ast.parse(path.read_text())) or ""
    for path in sorted(PACKAGE.rglob("__init__.py"))
    if path.parent not in GENERATED
}


def test_large_package_gives_an_order_of_reading():
    large = [
        package
        for package in DOCSTRINGS
        if len([*package.glob("[!_]*.py"), *package.glob("*/__init__.py")]) >= LARGE_MODULES_MIN
    ]

    assert [package for package in large if "in this order" not in DOCSTRINGS[package]] == []


def test_order_of_reading_names_only_modules_that_exist():
    named = [
        package / name
        for package, docstring in DOCSTRINGS.items()
        for name in re.findall(r"``(\w+\.py)``", docstring)
    ]

    assert [path for path in named if not path.exists()] == []
