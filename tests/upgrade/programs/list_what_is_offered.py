"""List what a version of Ottla offers: names, commands, methods, settings, metrics.

    python list_what_is_offered.py
    python list_what_is_offered.py streams

Prints JSON about the version that the interpreter imports. Its output for a release is what users
of that release are promised. The second form lists ``ottla.streams``, which needs an environment of
its own.
"""

from __future__ import annotations

import inspect
import json
import re
import socket
import struct
import sys
from collections.abc import Iterator
from enum import Enum
from importlib import import_module
from typing import Any
from urllib.request import urlopen

import click
from google.protobuf.descriptor_pb2 import FieldDescriptorProto, FileDescriptorProto

from ottla import __version__

SINCE_0_2 = tuple(map(int, __version__.split(".")[:2])) >= (0, 2)
SINCE_0_3 = tuple(map(int, __version__.split(".")[:2])) >= (0, 3)

OPTIONS = {
    "Admin": "ConnectionOptions",
    "Consumer": "ConsumerOptions",
    "Producer": "ProducerOptions",
    "Worker": "WorkerOptions",
}
"""What each client takes by keyword, as :mod:`ottla.client.settings` has it."""

MODULES = (
    "ottla.client",
    "ottla.client.blocking",
    "ottla.testing.plugin",
    "ottla.testing.sandbox",
)
NAMES_SINCE_0_2 = {
    "ottla.client.admin.access": "AccessVerdict",
    "ottla.client.profile": "Profile load_profile",
    "ottla.model.acls": "Acl AclFilter Operation PatternType Permission ResourceType",
    "ottla.model.administration": "ChangeKind RecentChange",
    "ottla.model.image": "QuotaEntity",
}
"""Names in other modules that the manual shows, or that clients take and return."""

SINKS = {
    "ottla.streams.postgresql": "PostgreSQLSink",
    "ottla.streams.search": "ElasticsearchSink OpenSearchSink",
    "ottla.streams.webhook": "WebhookSink",
}
LABELS = FieldDescriptorProto.Label.Name
TYPES = FieldDescriptorProto.Type.Name
SERVICES = ("log", "topics", "configs", "groups", "cluster")
SERVICES += ("access", "transactions") if SINCE_0_2 else ()
SERVICES += ("backups", "pubsub", "share_groups") if SINCE_0_3 else ()
"""Those for clients; the others are between brokers."""


def python_names() -> Iterator[tuple[str, str]]:
    """Name everything public, ``module.Class.method(parameter)``, with what callers rely on."""
    for path, names in (
        dict.fromkeys(MODULES, "") | (NAMES_SINCE_0_2 if SINCE_0_2 else {})
    ).items():
        module = import_module(path)
        for name in names.split() or getattr(module, "__all__", None) or own_names(module):
            found = getattr(module, name)
            yield f"{path}.{name}", value_of(found)
            if inspect.isclass(found):
                yield from members(f"{path}.{name}", found)
            elif inspect.isfunction(found):
                yield from parameters(f"{path}.{name}", found)
            if path.startswith("ottla.client") and name in OPTIONS:
                options = getattr(import_module("ottla.client.settings"), OPTIONS[name])
                yield from ((f"{path}.{name}({o})", "keyword") for o in options.__annotations__)


def stream_names() -> Iterator[tuple[str, str]]:
    """Name the application, the sinks, and the record that ``on_refused`` receives."""
    for path, name in [("ottla.streams", "Application"), ("ottla.streams.patient_sink", "Record")]:
        yield f"{path}.{name}", "called"
        yield from members(f"{path}.{name}", getattr(import_module(path), name))
    for path, names in SINKS.items():
        for name in names.split():
            yield f"{path}.{name}", "called"
            yield from parameters(f"{path}.{name}", getattr(import_module(path), name).__init__)


def errors() -> dict[str, int]:
    """Return the code of each error that a broker can send to a client."""
    from ottla.model import errors as module

    return {
        name: int(found.code)
        for name, found in sorted(vars(module).items())
        if inspect.isclass(found) and issubclass(found, module.OttlaError) and "code" in vars(found)
    }


def console_routes() -> list[str]:
    from ottla.console.application import console

    routes = console(lambda: None).routes
    return sorted(f"{method} {r.path}" for r in routes for method in r.methods - {"HEAD"})


def own_names(module: Any) -> list[str]:
    return [
        name
        for name, found in vars(module).items()
        if not name.startswith(("_", "pytest_"))
        and getattr(found, "__module__", "") == module.__name__
    ]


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


def grpc_names() -> tuple[dict[str, str], dict[str, str]]:
    """Name every method with its messages, and every field with its number and type."""
    methods, fields = {}, {}
    for name in (*SERVICES, "types"):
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


def offered() -> dict[str, Any]:
    from ottla.cli.main import cli
    from ottla.config.settings import SETTINGS, UNIT_ROWS
    from ottla.config.topic_settings import INERT_SETTINGS, TOPIC_SETTINGS

    methods, fields = grpc_names()
    return {
        "python": dict(sorted(python_names())),
        "commands": dict(sorted(commands(cli, "ottla"))),
        "words of flags": sorted(set(choices(cli, "ottla"))),
        "grpc methods": dict(sorted(methods.items())),
        "grpc fields": dict(sorted(fields.items())),
        "broker settings": sorted({*SETTINGS, *UNIT_ROWS}),
        "topic settings": sorted([*TOPIC_SETTINGS, *INERT_SETTINGS]),
        **asked_of_a_broker(),
        **({"errors": errors(), "console routes": console_routes()} if SINCE_0_2 else {}),
    }


if __name__ == "__main__":
    of_streams = sys.argv[1:] == ["streams"]
    listed = {"python": dict(sorted(stream_names()))} if of_streams else offered()
    print(json.dumps(listed, indent=1))
