"""What a tree of objects holds, down to numbers and words: to see where a value has got to."""

import dis
import functools
import types
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from enum import Enum
from pathlib import Path
from typing import Any, Final

_LEAVES = (bool, int, float, str, bytes, Path, Enum, type(None))

NOTHING: Final = "a function that does nothing"
_OF_NOTHING: Final = {"RESUME", "LOAD_CONST", "RETURN_VALUE", "RETURN_CONST"}


def leaves(root: object, *, without: Sequence[object]) -> dict[str, object]:
    """Return each value below ``root`` by the way to it; each object is entered once."""
    found: dict[str, object] = {}
    entered = {id(each) for each in without}
    kept = []  # an id is good for as long as its object exists
    waiting = deque([("", root)])
    while waiting:
        path, value = waiting.popleft()
        if isinstance(value, _LEAVES):
            found[path] = value
        elif isinstance(value, types.FunctionType) and _does_nothing(value):
            found[path] = NOTHING
        elif id(value) not in entered:
            entered.add(id(value))
            kept.append(value)
            waiting.extend((f"{path}.{name}", part) for name, part in _parts(value))
    return found


def _does_nothing(function: types.FunctionType) -> bool:
    return {each.opname for each in dis.get_instructions(function)} <= _OF_NOTHING


def _parts(value: Any) -> Iterator[tuple[str, object]]:  # noqa: C901 -- a table
    match value:
        case type() | types.ModuleType():
            return
        case Mapping():
            yield from ((repr(key)[:60], part) for key, part in list(value.items()))
        case Sequence() | AbstractSet() | deque():
            yield from ((str(number), part) for number, part in enumerate(value))
        case functools.partial():
            yield from enumerate_parts(value.func, value.args, value.keywords)
        case types.MethodType():
            yield from enumerate_parts(value.__self__, value.__func__)
        case types.FunctionType():
            for name, cell in zip(value.__code__.co_freevars, value.__closure__ or (), strict=True):
                yield name, cell.cell_contents
        case _ if type(value).__module__.startswith(("ottla", "tests")):
            slots = {
                name for kind in type(value).__mro__ for name in vars(kind).get("__slots__", ())
            }
            for name in sorted(slots | vars(value).keys() if hasattr(value, "__dict__") else slots):
                if hasattr(value, name):
                    yield name, getattr(value, name)


def enumerate_parts(*parts: object) -> Iterator[tuple[str, object]]:
    return ((str(number), part) for number, part in enumerate(parts))
