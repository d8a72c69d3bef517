"""Sending survives greenlets, interruptions, forks without hooks, silence and outages."""

import sys
import threading
import time
from importlib.util import find_spec
from pathlib import Path
from uuid import uuid4

import pytest
from celery import Celery
from celery.backends.rpc import RPCBackend
from kombu import Connection, Exchange, Queue
from kombu.common import maybe_declare
from kombu.exceptions import OperationalError

from ottla.celery.publisher import close_publishers
from ottla.client.blocking import Admin
from tests.celery.test_channel import get_all, send
from tests.support.outcomes import error_of
from tests.support.polling import wait_until
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

SENDER = """
import asyncio, ctypes, json, os, random, signal, sys, threading
from uuid import uuid4
from kombu import Connection
import ottla.celery
from ottla.celery.publisher import Publisher
from ottla.client import OttlaError, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer, Worker

address, queue = sys.argv[1].replace("127.0.0.1", "localhost"), uuid4().hex
publisher, producer = Publisher.of(Connection(f"ottla://{address}")), Producer(address)

def publish(number):
    publisher.publish(queue, {"number": number})

def produce(number):
    producer.send_and_wait(queue, {"number": number})

def stored():
    found = []
    with Consumer(queue, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
        partitions = [TopicPartition(queue, each) for each in producer.partitions_for(queue)]
        for _ in range(sum(consumer.end_offsets(partitions).values())):
            found.append(json.loads(consumer.getone().value)["number"])
    assert len(found) == len(set(found))
    return set(found)

publish(0)
print("connected")
"""

PATCHES = {
    "gevent": "import gevent as green, gevent.monkey; green.monkey.patch_all()",
    "eventlet": "import eventlet as green; green.monkey_patch()",
}

GREENLETS = """
confirmed = {0}

def work(first):
    for number in range(first, first + 20):
        with green.Timeout(random.random() / 100 if number % 3 == 0 else None, False):
            (publish if number % 2 else produce)(number)
            confirmed.add(number)
        assert asyncio._get_running_loop() is None

threads = [threading.Thread(target=work, args=[first]) for first in range(1, 600, 20)]
[each.start() for each in threads]
[each.join() for each in threads]
if not (pid := os.fork()):
    publish(-1), produce(-2), sys.exit()
assert os.waitpid(pid, 0)[1] == 0
assert len(confirmed) > 400 and confirmed | {-1, -2} <= stored()
with Admin(address) as admin:
    assert queue in admin.list_topics()
try:
    Worker(queue, lambda job: None, bootstrap_servers=address).run()
except OttlaError as error:
    assert "separate program" in str(error)
"""

INTERRUPTED = """
def interrupt(*_):
    raise kind

signal.signal(signal.SIGALRM, interrupt)
confirmed = set()
for number in range(1, 400):
    kind = random.choice([KeyboardInterrupt, ZeroDivisionError])
    try:
        signal.setitimer(signal.ITIMER_REAL, random.random() / 400)
        publish(-number)
        signal.setitimer(signal.ITIMER_REAL, 0)
        confirmed.add(-number)
    except kind:
        pass
    assert asyncio._get_running_loop() is None
    publish(number)
    confirmed.add(number)
assert confirmed <= stored()
"""

FORKED_WITHOUT_HOOKS = """
assert "grpc" not in sys.modules and threading.active_count() == 1
if not (pid := ctypes.PyDLL(None).fork()):
    publish(1), sys.exit()
assert os.waitpid(pid, 0)[1] == 0
publish(2)
assert stored() == {0, 1, 2}
"""

OWN_BACKEND = """
from celery.app.backends import BACKEND_ALIASES
BACKEND_ALIASES["rpc"] = "shop:Backend"
import ottla.celery
print(BACKEND_ALIASES["rpc"])
"""


@pytest.fixture
def run(ottla_shared_broker, tmp_path):
    def output_of(program):
        with running(tmp_path, "-W", "ignore", "-c", program, ottla_shared_broker.grpc) as started:
            assert started.process.wait(90) == 0, started.output.read_text()
        return started.output.read_text()

    return output_of


@pytest.fixture
def connection(ottla_broker):
    with Connection(f"ottla://{ottla_broker.grpc}", connect_timeout=1) as opened:
        send(opened, "jobs", "first")
        yield opened
    close_publishers()


@pytest.mark.parametrize("library", PATCHES)
def test_greenlets_with_timeouts_share_the_clients(run, library):
    if not find_spec(library):
        pytest.skip(f"needs {library}")

    assert run(PATCHES[library] + SENDER + GREENLETS).endswith("connected\n")


def test_signal_at_any_moment_neither_loses_nor_repeats_a_confirmed_message(run):
    run(SENDER + INTERRUPTED)


def test_child_of_a_fork_without_hooks_leaves_the_connection_of_its_parent_alone(run):
    assert run(SENDER + FORKED_WITHOUT_HOOKS) == "connected\n"


@pytest.mark.parametrize("queue", ["jobs", "new"])
def test_message_for_a_stopped_broker_is_reported_as_not_sent(ottla_broker, connection, queue):
    ottla_broker.kill()
    began_s = time.monotonic()
    with pytest.raises(OperationalError, match="was not sent"):
        send(connection, queue, "lost", retry=True, retry_policy={"max_retries": 0})
    assert time.monotonic() - began_s < 8
    ottla_broker.start()
    send(connection, queue, "last", retry=True)

    assert set(get_all(connection, queue)) - {"first"} == {"last"}


class OwnBackend(RPCBackend):
    """Like an application's subclass, it does not know Ottla."""


@pytest.fixture(params=["rpc://", OwnBackend], ids=["rpc", "subclass"])
def rpc_app(request):
    with Celery(backend=request.param, set_as_current=False) as app:
        yield app


def first_reply(connection, app):
    with connection.SimpleQueue(app.backend.binding) as replies:
        return replies.get(timeout=10).payload


def restarting(broker):
    """Return a retry policy that starts a broker after the first failure."""
    starts = [broker.start]
    return {"errback": lambda *_: starts and starts.pop()()}


@pytest.mark.parametrize("has_relay", [False, True])
def test_first_task_with_rpc_fails_in_an_outage(ottla_broker, connection, rpc_app, has_relay):
    if has_relay:
        get_all(connection, "jobs")
    ottla_broker.kill()
    began_s = time.monotonic()

    with pytest.raises(OperationalError, match="no broker responded"):
        rpc_app.send_task("add", connection=connection, declare=[])

    assert time.monotonic() - began_s < 30


def test_first_task_with_rpc_follows_the_retry_policy(ottla_broker, connection, rpc_app):
    rpc_app.conf.task_publish_retry_policy = restarting(ottla_broker)
    ottla_broker.kill()

    rpc_app.send_task("add", (1, 2), connection=connection)

    assert [arguments for arguments, *_ in get_all(connection, "celery")] == [[1, 2]]


@pytest.mark.parametrize("declare", [None, []])
def test_first_task_with_rpc_follows_its_own_policy(ottla_broker, connection, rpc_app, declare):
    rpc_app.conf.task_publish_retry = False
    retry = {"retry": True, "retry_policy": restarting(ottla_broker)}
    ottla_broker.kill()

    rpc_app.send_task("add", connection=connection, declare=declare, **retry)

    send(connection, rpc_app.backend.oid, "reply")
    assert first_reply(connection, rpc_app) == "reply"


def test_first_task_with_rpc_is_not_retried_if_retries_are_off(ottla_broker, connection, rpc_app):
    rpc_app.conf.task_publish_retry_policy = restarting(ottla_broker)
    ottla_broker.kill()

    with pytest.raises(OperationalError, match="no broker responded"):
        rpc_app.send_task("add", connection=connection, declare=[], retry=False)


@pytest.mark.parametrize(("protocol", "options"), [(1, {}), (2, {}), (2, {"correlation_id": "7"})])
def test_rpc_keeps_a_reply_that_precedes_its_consumer(connection, rpc_app, protocol, options):
    rpc_app.conf.task_protocol = protocol
    rpc_app.send_task("add", connection=connection, **options)

    send(connection, rpc_app.backend.oid, "reply")

    assert first_reply(connection, rpc_app) == "reply"


def test_import_keeps_an_applications_own_backend_for_rpc(run):
    assert run(OWN_BACKEND) == "shop:Backend\n"


def test_rpc_declares_its_reply_queue_on_other_transports(rpc_app):
    with Connection("memory://") as other:
        rpc_app.send_task("add", connection=other)

        assert rpc_app.backend.binding(other).queue_declare(passive=True).message_count == 0


@pytest.fixture
def app(ottla_broker):
    with Celery(broker=f"ottla://{ottla_broker.grpc}", set_as_current=False) as app:
        app.conf.broker_connection_timeout = 1
        yield app
    close_publishers()


COMMANDS = {
    "revoke": lambda app: app.control.revoke("id"),
    "inspect": lambda app: app.control.inspect(timeout=0.1).ping(),
}


@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_remote_control_fails_in_an_outage_and_works_after_it(ottla_broker, app, command):
    command(app)
    ottla_broker.kill()
    for fail in (command, command, lambda app: app.send_task("add"), command):
        began_s = time.monotonic()
        with pytest.raises(OperationalError):
            fail(app)
        assert time.monotonic() - began_s < 20
    ottla_broker.start()

    command(app)


def test_revoke_outlasts_a_short_outage(ottla_broker, app):
    app.conf.broker_transport_options = {"connect_retries_timeout": 60}
    app.control.revoke("first")
    ottla_broker.kill()
    restart = threading.Timer(3, ottla_broker.start)
    restart.start()

    error = error_of(app.control.revoke, "second")
    restart.join()

    assert error is None


def test_declaration_of_a_temporary_queue_follows_its_retry_policy(ottla_broker, connection):
    replies = Queue(str(uuid4()), auto_delete=True, channel=connection.default_channel)
    ottla_broker.kill()

    assert maybe_declare(replies, retry=True, **restarting(ottla_broker))


def test_retry_policy_sends_a_message_once_when_the_broker_is_back(ottla_broker, connection):
    ottla_broker.kill()

    send(connection, "jobs", "second", retry=True, retry_policy=restarting(ottla_broker))

    assert sorted(get_all(connection, "jobs")) == ["first", "second"]


@pytest.mark.parametrize("kind", ["direct", "topic"])
def test_message_is_sent_once_after_its_declaration_has_reconnected(ottla_broker, connection, kind):
    queue = Queue("jobs", Exchange("work", kind), "jobs")
    retry = {"retry": True, "retry_policy": restarting(ottla_broker)}
    ottla_broker.kill()

    connection.Producer().publish("second", "jobs", exchange="work", declare=[queue], **retry)

    assert sorted(get_all(connection, "jobs")) == ["first", "second"]


@pytest.mark.parametrize("declare", [[], [Queue("jobs", Exchange("work"), "jobs")]])
def test_retries_of_kombu_do_not_multiply_the_wait_for_a_leader(ottla_cluster, declare):
    with Admin(ottla_cluster.grpc) as admin:
        admin.create_queue("jobs", partitions=1)
        (topic,) = admin.describe_topics(["jobs"])
    survivor = ottla_cluster.brokers[topic.partitions[0].leader - 1]
    with Connection(f"ottla://{survivor.grpc}", transport_options={"max_block_ms": 6000}) as opened:
        send(opened, "jobs", "first", declare=[Queue("jobs", Exchange("other"))])
        for broker in (topic.partitions[0].leader - 2, topic.partitions[0].leader):
            ottla_cluster.brokers[broker].kill()
        began_s = time.monotonic()
        with pytest.raises(OperationalError, match=r"bindings could not be stored|was not sent"):
            send(opened, "jobs", "second", declare=list(declare), retry=True)
    close_publishers()

    assert time.monotonic() - began_s < 11


def has_closed_a_connection(broker):
    """Whether a socket to the broker is in the state CLOSE_WAIT, which /proc shows as 08."""
    port = int(broker.grpc.rpartition(":")[2])
    return f":{port:04X} 08 " in Path("/proc/net/tcp").read_text()


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_message_is_sent_after_the_broker_has_given_up_on_its_pings(connection, ottla_broker):
    wait_until(lambda: has_closed_a_connection(ottla_broker), timeout_s=90, interval_s=0.2)

    send(connection, "jobs", "second")

    assert sorted(get_all(connection, "jobs")) == ["first", "second"]
