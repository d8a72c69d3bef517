"""List what is public in a version: what its manual and its API reference show.

    python list_surface.py [--streams]

Prints JSON about the version that the interpreter imports. The second form lists ``ottla.streams``,
which needs an environment of its own.
"""

import dataclasses
import inspect
import json
import pkgutil
import re
import socket
import struct
import sys
from collections.abc import Iterator
from enum import Enum
from importlib import import_module
from pathlib import Path
from typing import Any
from unittest.mock import Mock
from urllib.request import urlopen

import click
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto

import ottla

ROOT = Path(ottla.__file__).parents[1]

if (ROOT / "ottla" / "common").exists():
    CONFIG, OF_BROKERS = "ottla.common.config", "ottla.common.config.brokers"
    HTTP_API = "ottla.broker.http.api"
else:  # 0.8.0
    CONFIG = OF_BROKERS = "ottla.config"
    HTTP_API = "ottla.http_api"

PLAIN = bool | int | float | str | tuple | None

MODULES = (
    "ottla.client",
    "ottla.client.blocking",
    "ottla.tables",
    "ottla.testing.faults",
    "ottla.testing.plugin",
    "ottla.testing.sandbox",
)
"""The modules of the API reference. That of Django is left to ``make django``."""
STREAMS = (
    "ottla.streams",
    "ottla.streams.postgresql",
    "ottla.streams.search",
    "ottla.streams.webhook",
)
OTHER_NAMES = {
    "ottla.client.admin.access": "AccessVerdict",
    "ottla.client.errors": "DeserializationError",
    "ottla.client.profile": "Profile load_profile",
    "ottla.model.acls": "Acl AclFilter Operation PatternType Permission ResourceType",
    "ottla.model.administration": "ChangeKind RecentChange",
    "ottla.model.errors": "RetriableError TopicAlreadyExistsError",
    "ottla.model.image": "QuotaEntity",
}
"""Names in other modules that the manual shows, or that clients take and return."""
OPTIONS = {
    "Admin": "ConnectionOptions",
    "Consumer": "ConsumerOptions",
    "Producer": "ProducerOptions",
    "Worker": "WorkerOptions",
}
"""What each client takes by keyword, as :mod:`ottla.client.settings` has it."""

SERVICES = ("access", "archives", "backups", "cluster", "configs", "groups", "keys", "log")
SERVICES += ("pubsub", "share_groups", "topics", "transactions", "types")
"""The files of ``proto/ottla/v1``."""
LABELS = FieldDescriptorProto.Label.Name
TYPES = FieldDescriptorProto.Type.Name


def names_in(modules: tuple[str, ...]) -> list[str]:
    """Name what modules export, or else what they define and document."""
    return [
        f"{module.__name__}:{name}"
        for module in map(import_module, modules)
        for name in getattr(module, "__all__", None) or documented_in(module)
    ]


def documented_in(module: Any) -> list[str]:
    return [
        name
        for name, found in vars(module).items()
        if not name.startswith(("_", "pytest_"))
        and getattr(found, "__module__", "") == module.__name__
        and getattr(found, "__name__", name) == name
    ]


def python(names: list[str]) -> dict[str, Any]:
    signatures, required, bases = {}, {}, []
    for name in sorted(names):
        found = pkgutil.resolve_name(name)
        listed = {name: value_of(found)}
        if inspect.isclass(found):
            listed |= members(name, found)
            if issubclass(found, Exception):
                bases += [f"{name} is caught as {base.__name__}" for base in found.__mro__[1:-2]]
            if not issubclass(found, Enum):
                required[name] = required_by(found)
        elif inspect.isfunction(found):
            listed |= parameters(name, found)
            required[name] = required_by(found)
        if name.startswith("ottla.client") and (options := OPTIONS.get(name.partition(":")[2])):
            keywords = pkgutil.resolve_name(f"ottla.client.settings:{options}").__annotations__
            listed |= {f"{name}({keyword})": "keyword" for keyword in keywords}
        for member in listed:
            method = getattr(found, member.rpartition(".")[2], None)
            if inspect.isfunction(method) or inspect.ismethod(method):
                required[member] = required_by(method)
        signatures |= listed
    return {
        "importable": sorted(names),
        "signatures": dict(sorted(signatures.items())),
        "required": dict(sorted(required.items())),
        "exceptions": bases,
    }


def members(path: str, found: type) -> Iterator[tuple[str, str]]:
    """Name what our own classes define: methods with their parameters, fields."""
    for owner in reversed(found.__mro__):
        if owner.__module__.startswith("ottla"):
            for name in {*vars(owner), *inspect.get_annotations(owner)}:
                if not name.startswith("_"):
                    member = inspect.getattr_static(found, name, None)
                    if isinstance(member, classmethod | staticmethod):
                        member = member.__func__
                    yield f"{path}.{name}", value_of(getattr(found, name, None))
                    if inspect.isfunction(member):
                        yield from parameters(f"{path}.{name}", member)
            if "__init__" in vars(owner):
                yield from parameters(path, owner.__init__)


def value_of(found: object) -> str:
    """Return a constant's value, and what programs do with anything else."""
    if isinstance(found, Enum):
        return found.name
    if isinstance(found, bool | int | float | str):
        return repr(found)
    if inspect.iscoroutinefunction(found):
        return "awaited"
    if inspect.isasyncgenfunction(found):
        return "iterated with async for"
    return "called" if callable(found) else ""


def parameters(path: str, function: Any) -> Iterator[tuple[str, str]]:
    """Say of each parameter where it may stand, and what it is if it is left out."""
    found = inspect.signature(function).parameters.values()
    for position, parameter in enumerate(
        each for each in found if each.name not in {"self", "cls"}
    ):
        if not parameter.name.startswith("_"):
            place = "keyword"
            if parameter.kind is parameter.POSITIONAL_OR_KEYWORD:
                place = f"at {position} or keyword"
            elif parameter.kind is not parameter.KEYWORD_ONLY:
                place = parameter.kind.description
            default = "needed" if parameter.default is parameter.empty else "may be left out"
            if isinstance(parameter.default, bool | int | float | str | tuple | None):
                default = repr(parameter.default)
            yield f"{path}({parameter.name})", f"{place}, {default}"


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


def client_defaults() -> Iterator[tuple[str, str]]:
    for name, found in vars(import_module("ottla.client.settings")).items():
        if name.endswith("Settings") and dataclasses.is_dataclass(found):
            for field in dataclasses.fields(found):
                if isinstance(field.default, PLAIN):
                    yield f"{name}.{field.name}", repr(field.default)


def errors() -> dict[str, int]:
    """Return the code of each error that a broker can send to a client."""
    from ottla.model import errors as module

    return {
        name: int(found.code)
        for name, found in sorted(vars(module).items())
        if inspect.isclass(found) and issubclass(found, module.OttlaError) and "code" in vars(found)
        if found.__name__ == name
    }


def commands(command: click.Command, path: str) -> Iterator[tuple[str, str]]:
    """Name every command and flag: ``ottla topic create --partitions``, with what it takes."""
    arguments = [each for each in command.params if isinstance(each, click.Argument)]
    yield path, " ".join(f"{each.name}:{each.nargs}" for each in arguments)
    for parameter in command.params:
        if isinstance(parameter, click.Option) and not parameter.hidden:
            takes = "nothing" if parameter.is_flag else "a value"
            takes += ", many times" if parameter.multiple else ""
            for flag in (*parameter.opts, *parameter.secondary_opts):
                yield f"{path} {flag}", takes
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            found = command.get_command(context, name)
            if found is not None and not found.hidden:
                yield from commands(found, f"{path} {name}")


def choices(command: click.Command, path: str) -> Iterator[str]:
    """Name the words that flags take: ``ottla produce --compression=zstd``."""
    for parameter in command.params:
        if isinstance(parameter.type, click.Choice):
            yield from (f"{path} {parameter.opts[0]}={word}" for word in parameter.type.choices)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            found = command.get_command(context, name)
            if found is not None:
                yield from choices(found, f"{path} {name}")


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
    tables = {
        "broker": f"{OF_BROKERS}.settings:SETTINGS",
        "topic": f"{CONFIG}.topic_settings:TOPIC_SETTINGS",
        "group": f"{OF_BROKERS}.group_settings:OF_ONE_GROUP",
        "share group": f"{OF_BROKERS}.share_settings:OF_ONE_SHARE_GROUP",
    }
    for owner, table in tables.items():
        for key, row in pkgutil.resolve_name(table).items():
            yield f"{owner} {key}", row.default
            if getattr(row, "dynamic", False):
                yield f"{owner} {key} is dynamic", ""


def grpc_names() -> tuple[dict[str, str], dict[str, str]]:
    """Name every method with its messages, and every field with its number and type."""
    methods, fields = {}, {}
    for name in SERVICES:
        file = import_module(f"ottla.v1.{name}_pb2").DESCRIPTOR
        proto = FileDescriptorProto()
        file.CopyToProto(proto)
        for service in proto.service:
            for method in service.method:
                wanted = "stream " * method.client_streaming + method.input_type
                given = "stream " * method.server_streaming + method.output_type
                methods[f"{proto.package}.{service.name}/{method.name}"] = f"{wanted} {given}"
        waiting = [(proto.package, message) for message in proto.message_type]
        while waiting:
            path, message = waiting.pop()
            waiting += [(f"{path}.{message.name}", nested) for nested in message.nested_type]
            for field in message.field:
                words = [str(field.number), LABELS(field.label), TYPES(field.type), field.type_name]
                words += ["in a choice"] * field.HasField("oneof_index")
                fields[f"{path}.{message.name}.{field.name}"] = " ".join(filter(None, words))
        for enum in file.enum_types_by_name.values():
            fields |= {f"{enum.full_name}.{v.name}": str(v.number) for v in enum.values}
    return methods, fields


def http() -> Iterator[str]:
    """Name the routes, and the parameters and fields that the OpenAPI document describes."""
    openapi, routes, registry = (
        import_module(f"{HTTP_API}.{name}") for name in ("openapi", "routes", "registry.routes")
    )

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


def kafka_requests(address: str) -> list[str]:
    """Ask a broker for the requests of Kafka's protocol that it answers, and their versions."""
    host, _, port = address.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=30) as connection:
        connection.sendall(struct.pack(">ihhih", 10, 18, 0, 1, -1))
        stream = connection.makefile("rb")
        (size,) = struct.unpack(">i", stream.read(4))
        answer = stream.read(size)
    found = sorted(struct.iter_unpack(">hhh", answer[10:]))
    return [f"{key} version {v}" for key, least, most in found for v in range(least, most + 1)]


def metrics(text: str) -> dict[str, str]:
    """Return the type of each metric, and each of its labels: ``requests_total{api}``."""
    types = dict(re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE))
    labels = {}
    for name, pairs in re.findall(r"^(\w+){(.*)} \S+$", text, re.MULTILINE):
        family = name if name in types else re.sub(r"_(bucket|sum|count|total)$", "", name)
        for label in re.findall(r'(\w+)="', pairs):
            labels[f"{family}{{{label}}}"] = "label"
    return dict(sorted((types | labels).items()))


def asked_of_a_broker() -> dict[str, Any]:
    """Start a broker, use it a little, and ask it what it has."""
    from confluent_kafka import Producer

    from ottla.testing.broker_process import BrokerProcess

    with BrokerProcess(start_timeout_s=120) as broker:
        producer = Producer({"bootstrap.servers": broker.kafka_address})
        producer.produce("used", b"v")
        assert producer.flush(60) == 0
        with urlopen(f"{broker.http_url}/metrics", timeout=30) as answer:
            text = answer.read().decode()
        return {"kafka requests": kafka_requests(broker.kafka_address), "metrics": metrics(text)}


def surface() -> dict[str, Any]:
    from ottla.cli.main import cli

    brokers = import_module(f"{OF_BROKERS}.settings")
    topics = import_module(f"{CONFIG}.topic_settings")
    others = [f"{module}:{name}" for module, names in OTHER_NAMES.items() for name in names.split()]
    methods, fields = grpc_names()
    return {
        **python(names_in(MODULES) + others),
        "client defaults": dict(sorted(client_defaults())),
        "error codes": errors(),
        "commands": dict(sorted(commands(cli, "ottla"))),
        "words of flags": sorted(set(choices(cli, "ottla"))),
        "flag defaults": dict(sorted(flag_defaults(cli, "ottla"))),
        "environment variables": environment_variables(),
        "broker settings": sorted({*brokers.SETTINGS, *brokers.UNIT_ROWS}),
        "topic settings": sorted([*topics.TOPIC_SETTINGS, *topics.INERT_SETTINGS]),
        "setting defaults": dict(sorted(setting_defaults())),
        "grpc methods": dict(sorted(methods.items())),
        "grpc fields": dict(sorted(fields.items())),
        "http": sorted(http()),
        **asked_of_a_broker(),
    }


if __name__ == "__main__":
    listed = python(names_in(STREAMS)) if sys.argv[1:] == ["--streams"] else surface()
    print(json.dumps(listed, indent=1))
