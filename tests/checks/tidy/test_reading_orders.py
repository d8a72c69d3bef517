"""A package's docstring names only modules that the package has."""

import ast
import re

from tests.support.repository import ROOT

PACKAGE = ROOT / "ottla"
GENERATED = (PACKAGE / "v1", PACKAGE / "common/wire/messages")

DOCSTRINGS = {
    path.parent: ast.get_docstring(ast.parse(path.read_text())) or ""
    for path in sorted([*PACKAGE.rglob("__init__.py"), *ROOT.glob("simulation/**/__init__.py")])
    if path.parent not in GENERATED
}


def test_order_of_reading_names_only_modules_that_exist():
    named = [
        package / name
        for package, docstring in DOCSTRINGS.items()
        for name in re.findall(r"``(\w+\.py)``", docstring)
    ]

    assert [path for path in named if not path.exists()] == []
