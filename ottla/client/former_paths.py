"""Keeps the import paths of 0.1.0 working, for programs and for the pickles that name them.

Public names have since moved into packages. Each module that defined some is still importable, and
yields every public name of :mod:`ottla.client`, or of :mod:`ottla.client.blocking`.
"""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Final

_CLIENT: Final = "ottla.client"
_BLOCKING: Final = "ottla.client.blocking"
_SUCCESSORS: Final = {
    "ottla.client.admin_groups": _CLIENT,
    "ottla.client.admin_values": _CLIENT,
    "ottla.client.blocking_admin": _BLOCKING,
    "ottla.client.blocking_consumer": _BLOCKING,
    "ottla.client.blocking_producer": _BLOCKING,
    "ottla.client.consumer_record": _CLIENT,
    "ottla.client.delivery": _CLIENT,
    "ottla.client.rebalance_listener": _CLIENT,
}


def public_name(name: str, *, of: str) -> object:
    """Return a public name for the module ``of``; serves as that module's ``__getattr__``."""
    successor = import_module(_SUCCESSORS.get(of, _CLIENT))
    if name not in successor.__all__:
        raise AttributeError(f"module {of!r} has no attribute {name!r}")
    return getattr(successor, name)


class FormerModules:
    """Finds and loads the modules that no longer have a file; belongs in ``sys.meta_path``."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None, /
    ) -> ModuleSpec | None:
        del path, target
        return ModuleSpec(fullname, self) if fullname in _SUCCESSORS else None  # type: ignore[arg-type]

    def create_module(self, spec: ModuleSpec) -> None:
        del spec

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = lambda name: public_name(name, of=module.__name__)
