"""A whole broker in this process, as a client of its schema registry sees it."""

import itertools
import json
import urllib.error
import urllib.request
from contextlib import asynccontextmanager

from ottla.broker.lifecycle import Broker
from ottla.client import Admin
from ottla.common.config.brokers.broker_config import broker_config
from ottla.common.schemas.checks import compare, identify, serialize
from ottla.model.replacing import replace
from tests.broker.http.api.served import SETTINGS
from tests.broker.http.port.clients import request
from tests.cluster.world import SlowDisk

_NUMBERS = itertools.count()


class InProcessSchemaChecker:
    """A ``SchemaChecker`` that blocks, and has no time limit."""

    async def identify(self, schema, *, normalize=False):
        return identify(schema, normalize=normalize)

    async def compare(self, schema, earlier, level):
        return compare(schema, earlier, level)

    async def serialize(self, schema):
        return serialize(schema)

    async def stop(self):
        """Do nothing, because it holds no resources."""


class BrokerWithoutProcesses(Broker):
    def _surroundings(self):
        return replace(super()._surroundings(), schema_checker=InProcessSchemaChecker)


def avro(*fields, name=None, **more):
    """Return the body with a record of integer fields; ``"a?"`` has a default."""
    described = [
        {"name": field.rstrip("?"), "type": "int", **({"default": 0} if "?" in field else {})}
        for field in fields
    ]
    record = {"type": "record", "name": name or "Order", "fields": described}
    return {"schema": json.dumps(record), **more}


def unique(prefix="n"):
    return f"{prefix}{next(_NUMBERS)}"


def port_of(url):
    return int(url.rpartition(":")[2])


class Registry:
    def __init__(self, broker, admin):
        self.broker, self.admin = broker, admin
        self.port = port_of(broker.addresses.schema_registry)

    async def request(self, method, path, body=None, **headers):
        reply = await request(self.port, method, path, body, **headers)
        assert reply.headers["content-type"] == "application/vnd.schemaregistry.v1+json"
        return reply.status, json.loads(reply.body)

    async def ok(self, method, path, body=None, **headers):
        status, value = await self.request(method, path, body, **headers)
        assert status == 200, value
        return value

    async def error(self, method, path, body=None, **headers):
        """Return the code and the message of a rejection."""
        status, value = await self.request(method, path, body, **headers)
        assert str(value["error_code"]).startswith(str(status)), value
        return value["error_code"], value["message"]

    async def code(self, method, path, body=None, **headers):
        return (await self.error(method, path, body, **headers))[0]

    async def register(self, subject, body):
        return (await self.ok("POST", f"/subjects/{subject}/versions", body))["id"]


@asynccontextmanager
async def served(settings=None, disk=None, kind=BrokerWithoutProcesses):
    config = broker_config(SETTINGS | (settings or {}))
    broker = kind(config, file_system=disk or SlowDisk(seed=0))
    try:
        async with Admin(str((await broker.start()).grpc)) as admin:
            yield Registry(broker, admin)
    finally:
        await broker.stop()


def call(broker, path, body=None):
    """Return the status and the value of a response from a broker process."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json"}
    request = urllib.request.Request(broker.schema_registry_url + path, data, headers)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return response.status, json.load(response)
    except urllib.error.HTTPError as error:
        with error:
            return error.code, json.load(error)
