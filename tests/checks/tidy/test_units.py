"""Names say what they count, and no seconds are taken for milliseconds.

A time-out that is a thousand times too long or too short passes most tests: they do not wait for
it. So the unit of each expression is worked out from the ends of names, ``_ms`` and ``_s``, and
compared with where the value goes.
"""

import ast
from collections.abc import Iterator

import pytest

from tests.checks.tidy.test_habits import OURS

MS, S = "milliseconds", "seconds"
THOUSAND = {"_MILLISECONDS_PER_SECOND"}
SAME_UNIT = {"max", "min", "abs", "round", "int", "float", "ceil", "sum"}
TAKE_SECONDS = {"sleep", "timeout", "timeout_at", "call_later", "call_at"}
"""Of asyncio: what comes first is in seconds."""
GIVE_SECONDS = {"monotonic", "time"}


def name_of(node: ast.expr) -> str:
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
        case ast.Call(func=function):
            return name_of(function)
    return ""


def unit_of_name(name: str) -> str:
    lowered = name.lower()
    return MS if lowered.endswith("_ms") else S if lowered.endswith("_s") else ""


def is_thousand(node: ast.expr) -> bool:
    """Return whether it turns one unit into the other; 2000 also halves."""
    if isinstance(node, ast.Constant):
        return isinstance(node.value, int) and node.value in {1000, 2000}
    return name_of(node) in THOUSAND


def unit(node: ast.expr) -> str:  # noqa: PLR0911 -- a table
    """Return what an expression counts; nothing, if that is unknown."""
    match node:
        case ast.BinOp(left=left, op=ast.Div() | ast.FloorDiv(), right=right):
            if is_thousand(right):
                return S if unit(left) == MS else ""
            return "" if unit(right) else unit(left)
        case ast.BinOp(left=left, op=ast.Mult(), right=right):
            if is_thousand(right):
                return MS if unit(left) == S else ""
            return unit(left) or unit(right)
        case ast.BinOp(left=left, right=right):
            return unit(left) or unit(right)
        case ast.IfExp(body=body, orelse=other):
            return unit(body) or unit(other)
        case ast.Call(func=ast.Name(id=name), args=arguments) if name in SAME_UNIT:
            return next(filter(None, map(unit, arguments)), "")
        case ast.Call(func=ast.Attribute(attr=name), args=[]) if name in GIVE_SECONDS:
            return S
        case ast.Name() | ast.Attribute() | ast.Call():
            return unit_of_name(name_of(node))
    return ""


def uses(tree: ast.AST) -> Iterator[tuple[ast.expr, str]]:  # noqa: C901 -- a table
    """Yield expressions with the unit that is wanted where they go."""
    for node in ast.walk(tree):
        match node:
            case ast.Call():
                if name_of(node) in TAKE_SECONDS and node.args:
                    yield node.args[0], S
                for keyword in node.keywords:
                    yield (
                        keyword.value,
                        S if keyword.arg == "timeout" else unit_of_name(keyword.arg or ""),
                    )
            case ast.FunctionDef(name=name, body=body):
                for part in body:
                    if isinstance(part, ast.Return) and part.value is not None:
                        yield part.value, unit_of_name(name)
            case ast.Assign(targets=[target], value=value):
                yield value, unit(target)
            case ast.AnnAssign(target=target, value=ast.expr() as value):
                yield value, unit(target)
            case ast.AugAssign(target=target, op=ast.Add() | ast.Sub(), value=value):
                yield value, unit(target)
            case ast.BinOp(left=left, op=ast.Add() | ast.Sub(), right=right):
                yield right, unit(left)
            case ast.Compare(left=left, comparators=[right]):
                yield right, unit(left)


def mistaken(tree: ast.AST) -> list[str]:
    return [
        f"line {value.lineno}: {ast.unparse(value)} is in {unit(value)}, not {wanted}"
        for value, wanted in uses(tree)
        if wanted and unit(value) and unit(value) != wanted
    ]


def test_no_seconds_are_taken_for_milliseconds() -> None:
    """Every mistake involves a name that ends in ``_ms``."""
    modules = [module for module in OURS if "_ms" in module.text.lower()]

    assert {module.place(): found for module in modules if (found := mistaken(module.tree))} == {}


@pytest.mark.parametrize(
    "mistake",
    [
        "await asyncio.sleep(delay_ms)",
        "asyncio.timeout(max(0, due_ms - clock.now_ms()))",
        "asyncio.wait(tasks, timeout=self._settings.request_timeout_ms)",
        "loop.call_later(delay_ms + 1, f)",
        "ask(timeout_ms=int(settings.request_timeout_ms / 1000 * PART))",
        "deadline_ms = time.monotonic() + 5",
        "late = now_ms > loop.time()",
        "server.stop(grace_s=GRACE_MS)",
        "def now_ms(): return time.monotonic()",
    ],
)
def test_mistake_is_found(mistake: str) -> None:
    assert len(mistaken(ast.parse(mistake))) == 1
