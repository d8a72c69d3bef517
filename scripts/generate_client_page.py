"""Write the tables of ``docs/python-client.md`` from ``ottla.client.settings``, or check them.

A field of a settings class is the setting, its default the default, and the text below it the
description.
"""

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from dataclasses import fields

from page_tables import DOCS, run, table

from ottla.client.settings import (
    ConnectionSettings,
    ConsumerSettings,
    ProducerSettings,
    SchemaSettings,
    WorkerSettings,
)

SECTIONS = {
    "Settings of every client": ConnectionSettings,
    "Settings of `Producer`, `Consumer` and `Worker`": SchemaSettings,
    "Settings of `Producer`": ProducerSettings,
    "Settings of `Consumer`": ConsumerSettings,
    "Settings of `Worker`": WorkerSettings,
}


def _generated() -> Iterator[str]:
    inherited: set[str] = set()
    for title, kind in SECTIONS.items():
        described = _described(kind)
        yield ""
        yield f"## {title}"
        yield ""
        yield from table(
            ("setting", "default", "what it does"),
            (
                (f"`{field.name}`", f"`{field.default!r}`", described[field.name])
                for field in fields(kind)
                if field.name not in inherited
            ),
        )
        inherited |= {field.name for field in fields(kind) if issubclass(SchemaSettings, kind)}


def _described(kind: type[ConnectionSettings]) -> dict[str, str]:
    """Return the text below each field of a class, as Markdown."""
    tree = ast.parse(inspect.getsource(kind)).body[0]
    assert isinstance(tree, ast.ClassDef)
    return {
        field.target.id: _markdown(text.value.value)
        for field, text in zip(tree.body, tree.body[1:], strict=False)
        if isinstance(field, ast.AnnAssign)
        and isinstance(field.target, ast.Name)
        and isinstance(text, ast.Expr)
        and isinstance(text.value, ast.Constant)
        and isinstance(text.value.value, str)
    }


def _markdown(text: str) -> str:
    names = re.sub(r":\w+:`~?(?:[\w]+\.)*(\w+)`", r"`\1`", " ".join(text.split()))
    return names.replace("``", "`")


if __name__ == "__main__":
    sys.exit(run(DOCS / "python-client.md", _generated, __doc__))
