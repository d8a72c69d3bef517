"""List the details of a version's public surface: import paths, signatures, defaults, HTTP.

    python list_surface.py [--streams] [RECORDED...]

Prints JSON about the version that the interpreter imports, and starts no broker. It completes
``list_what_is_offered.py``. Given earlier outputs, it looks up their Python names instead of
searching for names, so that an alias counts.

Public are the exported names of ``ottla.client``, also in the modules that define them (pickles
name those), and every name without an underscore in :data:`WHOLE`.
"""

from __future__ import annotations

import ast
import dataclasses
import inspect
import json
import pkgutil
import re
import sys
from collections.abc import Iterator
from enum import Enum
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import click
from list_what_is_offered import SINCE_0_2, SINCE_0_3, members, parameters

import ottla

ROOT = Path(ottla.__file__).parents[1]
WHOLE = ("testing/*.py", "celery/*.py", "model/errors.py", "client/errors.py")
STREAMS = ("streams/*.py",)
PLAIN = bool | int | float | str | tuple | None


def defined_in(file: Path) -> Iterator[str]:
    """Name what a file defines or exports, without importing it."""
    for node in ast.parse(file.read_text()).body:
        if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
            yield node.name
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            for target in getattr(node, "targets", None) or [node.target]:
                name = getattr(target, "id", "_")
                yield from ast.literal_eval(node.value) if name == "__all__" else [name]


def names_in(patterns: tuple[str, ...]) -> set[str]:
    return {
        ".".join(file.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__")
        + f":{name}"
        for pattern in patterns
        for file in (ROOT / "ottla").glob(pattern)
        for name in defined_in(file)
        if not name.startswith("_")
    }


def client_names() -> set[str]:
    found = set()
    for module in map(import_module, ("ottla.client", "ottla.client.blocking")):
        for name in module.__all__:
            found.add(f"{module.__name__}:{name}")
            home = getattr(getattr(module, name), "__module__", "")
            if home.startswith("ottla.client.") and hasattr(import_module(home), name):
                found.add(f"{home}:{name}")
    return found


def names_of_bases(error: type) -> list[str]:
    """Name the base classes of an exception, also by their aliases."""
    bases = error.__mro__[1:-2]
    aliases = vars(import_module("ottla.model.errors")).items()
    return sorted(
        {base.__name__ for base in bases}
        | {name for name, found in aliases if inspect.isclass(found) and found in bases}
    )


def required_by(function: Any) -> str:
    """Name the parameters that a caller must pass."""
    try:
        found = inspect.signature(function).parameters.values()
    except ValueError:  # built in, like the constructor of an exception
        return ""
    return " ".join(
        each.name
        for each in found
        if each.default is each.empty and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
    )


def python(names: set[str]) -> dict[str, Any]:
    importable, signatures, required, bases = [], {}, {}, []
    for name in sorted(names):
        try:
            found = pkgutil.resolve_name(name)
        except (ImportError, AttributeError):
            continue
        importable.append(name)
        if inspect.isclass(found) and issubclass(found, Exception):
            bases += [f"{name} is caught as {base}" for base in names_of_bases(found)]
        # The signatures of the client are in offered.json.
        listed = dict(members(name, found)) if inspect.isclass(found) else {}
        listed |= parameters(name, found) if inspect.isfunction(found) else ()
        signatures |= {} if name.startswith("ottla.client") else listed
        if inspect.isfunction(found) or (inspect.isclass(found) and not issubclass(found, Enum)):
            required[name] = required_by(found)
        for member in listed:
            method = getattr(found, member.rpartition(".")[2], None)
            if inspect.isfunction(method) or inspect.ismethod(method):
                required[member] = required_by(method)
    return {
        "importable": importable,
        "signatures": dict(sorted(signatures.items())),
        "required": dict(sorted(required.items())),
        "exceptions": bases,
    }


def client_defaults() -> Iterator[tuple[str, str]]:
    for name, found in vars(import_module("ottla.client.settings")).items():
        if name.endswith("Settings") and dataclasses.is_dataclass(found):
            for field in dataclasses.fields(found):
                if isinstance(field.default, PLAIN):
                    yield f"{name}.{field.name}", repr(field.default)


def flag_defaults(command: click.Command, path: str) -> Iterator[tuple[str, str]]:
    for each in command.params:
        name = f"{path} {max(each.opts, key=len)}"
        if isinstance(each.default, PLAIN) and each.default not in (None, (), False):
            yield name, str(each.default)
        elif not each.required:
            yield name, "optional"
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            found = command.get_command(context, name)
            if not found.hidden:
                yield from flag_defaults(found, f"{path} {name}")


def environment_variables() -> list[str]:
    files = [*ROOT.glob("ottla/cli/**/*.py"), *ROOT.glob("ottla/client/**/*.py")]
    return sorted({name for f in files for name in re.findall(r'"(OTTLA_\w+)"', f.read_text())})


def setting_defaults() -> Iterator[tuple[str, str]]:
    tables = {"broker": "settings:SETTINGS", "topic": "topic_settings:TOPIC_SETTINGS"}
    tables |= {"group": "group_settings:OF_ONE_GROUP"} if SINCE_0_2 else {}
    tables |= {"share group": "share_settings:OF_ONE_SHARE_GROUP"} if SINCE_0_3 else {}
    for owner, table in tables.items():
        for key, row in pkgutil.resolve_name(f"ottla.config.{table}").items():
            yield f"{owner} {key}", row.default
            if getattr(row, "dynamic", False):
                yield f"{owner} {key} is dynamic", ""


def http() -> Iterator[str]:
    """Name the routes, and the parameters and fields that the OpenAPI document describes."""
    from ottla.http_api import openapi, routes
    from ottla.http_api.registry import routes as registry

    def listed(routes_of: Any) -> Any:
        return routes_of(*(Mock() for _ in inspect.signature(routes_of).parameters))

    yield from (f"registry {route.method} {route.path}" for route in listed(registry.routes_of))
    yield from (f"{route.method} {route.path}" for route in listed(routes.routes_of))
    described = [route for route in listed(routes.routes_of) if not route.is_public]
    document = json.loads(openapi.document(described))
    for path, methods in document["paths"].items():
        for method, operation in methods.items():
            taken = [each["name"] for each in operation["parameters"]]
            taken += operation.get("requestBody", {}).get("content", ())
            yield from (f"{method.upper()} {path} takes {name}" for name in taken)
    for name, schema in document["components"]["schemas"].items():
        yield from (f"{name}.{field}" for field in schema.get("properties", ()))


def surface(*, of_streams: bool, recorded: list[dict[str, Any]]) -> dict[str, Any]:
    names = {name for each in recorded for name in each["importable"]}
    if of_streams:
        return python(names or names_in(STREAMS))
    from ottla.cli.main import cli

    return python(names or names_in(WHOLE) | client_names()) | {
        "client defaults": dict(sorted(client_defaults())),
        "flag defaults": dict(sorted(flag_defaults(cli, "ottla"))),
        "environment variables": environment_variables(),
        "setting defaults": dict(sorted(setting_defaults())),
        "http": sorted(http()) if SINCE_0_3 else [],
    }


if __name__ == "__main__":
    files = [json.loads(Path(name).read_text()) for name in sys.argv[1:] if name != "--streams"]
    print(json.dumps(surface(of_streams="--streams" in sys.argv, recorded=files), indent=1))
