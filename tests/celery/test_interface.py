"""No option or method of kombu's Redis transport is ignored, or inherited as a stub."""

import ast
import inspect
import re
import textwrap

import pytest
from kombu import Connection
from kombu.transport import redis

from ottla import __version__
from ottla.celery.publisher import Publisher
from ottla.celery.transport import OttlaChannel, Transport
from tests.support.repository import ROOT

MANUAL = ROOT / "docs" / "celery.md"

OPTIONS = sorted(
    {
        *redis.SentinelChannel.from_transport_options,
        *re.findall(r"^\* ``(\w+)``", redis.__doc__, re.MULTILINE),
        "polling_interval",
    }
)
VALUES = {"priority_steps": [0, 5], "queue_order_strategy": "sorted", "client_name": "shop"}

UNSUPPORTED = {"exchange_bind", "exchange_unbind", "flow", "as_uri"}
"""They raise ``NotImplementedError``. kombu calls ``as_uri`` only on transports that parse URLs."""

CONSTANT = {"get_heartbeat_interval", "heartbeat_check", "verify_connection"}
"""They concern AMQP's heartbeats, or a socket of the connection's own. There are neither."""


@pytest.mark.parametrize("name", OPTIONS)
def test_option_is_accepted_without_a_warning_and_is_in_the_manual(name, caplog):
    value = VALUES.get(name, "shop:" if name == "global_keyprefix" else 30)

    Publisher.of(Connection("ottla://a", transport_options={name: value}))

    assert not caplog.records
    assert re.search(rf"^\| [^|]*`{name}`", MANUAL.read_text(), re.MULTILINE)


def inherited_stubs(kind):
    """Return the methods that are left to kombu's base classes, and do nothing or only raise."""
    found = set()
    for name, method in inspect.getmembers(kind, inspect.isfunction):
        if method.__module__.startswith("kombu.") and method.__module__ != redis.__name__:
            (function,) = ast.parse(textwrap.dedent(inspect.getsource(method))).body
            body = function.body[1:] if ast.get_docstring(function) else function.body
            if re.fullmatch(r"|pass|return \w+|raise .*", ast.unparse(body)) and name[:2] != "__":
                found.add(name)
    return found


def test_only_stubs_that_redis_also_inherits_are_inherited():
    ours = set().union(*map(inherited_stubs, (Transport, OttlaChannel, OttlaChannel.QoS)))
    theirs = set().union(*map(inherited_stubs, (redis.Transport, redis.Channel, redis.QoS)))

    assert ours == UNSUPPORTED | CONSTANT | {"qos_semantics_matches_spec"}
    assert ours <= theirs


def test_transport_implements_all_that_redis_does():
    assert Transport.implements.items() >= redis.Transport.implements.items()


def test_driver_version_is_that_of_ottla():
    assert Connection("ottla://").transport.driver_version() == __version__
