"""Finds the modules ``level_2``, ``level_3`` and so on, for the state that each level added.

Each has three coroutines: ``write`` stores the state, ``read`` returns it by part, and ``load``
uses it during a rolling upgrade and returns what went wrong. A module is imported only for a
cluster of its level, because older releases lack the client methods that it calls.
"""

from importlib import import_module
from types import ModuleType


def additions(level: int) -> list[ModuleType]:
    return [import_module(f"level_{each}") for each in range(2, level + 1)]
