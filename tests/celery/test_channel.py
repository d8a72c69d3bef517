"""kombu's channel interface routes, orders, counts and settles messages on a real broker."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from queue import Empty
from types import SimpleNamespace
from uuid import uuid4

import pytest
from kombu import Connection, Exchange, Queue
from kombu.asynchronous import Hub
from kombu.common import Broadcast
from kombu.exceptions import ChannelError, OperationalError
from kombu.exceptions import ConnectionError as BrokerConnectionError

from ottla.celery.publisher import Publisher, close_publishers
from ottla.client.blocking import Admin
from ottla.model.errors import InvalidRequestError
from tests.support.polling import wait_until
from tests.support.worker_programs import running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]


@pytest.fixture(scope="module", autouse=True)
def _no_publisher_is_left():
    yield
    close_publishers()


@pytest.fixture
def connect(ottla_shared_broker):
    """Each connection knows only its own declarations, like one in another process."""
    url = f"ottla://{ottla_shared_broker.grpc}/{uuid4().hex[:8]}"
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(Connection(url, transport_options=options))


def send(connection, queue, *bodies, **options):
    for body in bodies:
        connection.Producer().publish(body, routing_key=queue, **options)


def size(connection, queue):
    return connection.default_channel.queue_declare(queue, passive=True).message_count


def get_all(connection, queue):
    channel = connection.default_channel
    return [each.payload for each in iter(lambda: channel.basic_get(queue, no_ack=True), None)]


def receive(connection, queues, count, prefetch_count=1):
    bodies = []
    callbacks = [lambda body, message: (bodies.append(body), message.ack())]
    with connection.Consumer(queues, callbacks=callbacks, prefetch_count=prefetch_count):
        for _ in range(count):
            connection.drain_events(timeout=30)
    return bodies


def test_key_prefixes_separate_queues(connect):
    send(connect(global_keyprefix="a:"), "jobs", "for a")

    assert get_all(connect(global_keyprefix="b:"), "jobs") == []
    assert get_all(connect(global_keyprefix="a:"), "jobs") == ["for a"]


def test_names_that_collide_as_topics_are_separate_queues(connect):
    for name in ("a.b", "a_b"):
        send(connect(), name, name)
    close_publishers()

    assert [get_all(connect(), name) for name in ("a_b", "a.b")] == [["a_b"], ["a.b"]]


def test_bindings_and_their_removal_apply_to_other_connections(connect):
    sender, exchange = connect(), Exchange("news", "topic")
    Queue("all", exchange, "#")(connect()).declare()
    send(sender, "sport.chess", 1, exchange="news")
    Queue("sport", exchange, "sport.*")(connect()).declare()
    send(sender, "sport.chess", 2, exchange="news")
    Queue("all", exchange, "#")(connect()).queue_unbind()
    send(sender, "sport.chess", 3, exchange="news")

    assert (get_all(sender, "all"), get_all(sender, "sport")) == ([1, 2], [2, 3])
    assert sender.manager.get_bindings() == [
        {"destination": "sport", "source": "news", "routing_key": "sport.*"}
    ]


def test_bindings_are_read_again_from_a_recreated_topic_of_equal_length(
    connect, ottla_shared_broker
):
    reader, exchange = connect(), Exchange("news", "topic")
    Queue("old", exchange, "#")(connect()).declare()
    assert [each["destination"] for each in reader.manager.get_bindings()] == ["old"]
    with Admin(ottla_shared_broker.grpc) as admin:
        admin.delete_topics([f"{reader.virtual_host}--celery---bindings"])
    Queue("new", exchange, "#")(connect()).declare()

    assert [each["destination"] for each in reader.manager.get_bindings()] == ["new"]


def test_unroutable_task_raises_unless_there_is_a_queue_for_it(connect):
    task = {"exchange": "elsewhere", "headers": {"task": "echo"}}
    with pytest.raises(InvalidRequestError, match="would be lost"):
        send(connect(), "nowhere", 1, **task)
    with pytest.warns(UserWarning, match="could not be delivered"):
        send(connect(deadletter_queue="strays"), "nowhere", 2, **task)

    assert get_all(connect(), "strays") == [2]


def test_broadcast_reaches_every_consumer_but_no_later_one(connect):
    Broadcast("alarm")(connect()).declare()
    send(connect(), "", "old", exchange="alarm")
    connections, bodies = [connect(), connect()], []
    for each in connections:
        each.Consumer(
            [Broadcast("alarm")], on_message=lambda it: bodies.append(it.payload)
        ).consume()
    send(connect(), "", "new", exchange="alarm")
    for each in connections:
        each.drain_events(timeout=30)

    assert bodies == ["new", "new"]


@pytest.mark.parametrize("prefetch_count", [1, 4])
def test_backlog_is_delivered_by_priority_step(connect, prefetch_count):
    for priority in (9, 4, 0, 7):
        send(connect(), "jobs", *[priority] * 5, priority=priority)

    assert receive(connect(), [Queue("jobs")], 20, prefetch_count) == sorted([9, 4, 0, 7] * 5)


def test_consumer_finds_a_priority_that_is_first_used_later(connect):
    connection, bodies = connect(), []
    send(connection, "jobs", "first")
    with connection.Consumer([Queue("jobs")], on_message=lambda it: bodies.append(it.payload)):
        connection.drain_events(timeout=30)
        send(connection, "jobs", "later", priority=6)
        connection.drain_events(timeout=30)

    assert bodies == ["first", "later"]


@pytest.mark.parametrize(("order", "expected"), [("priority", "bbbaaa"), ("sorted", "aaabbb")])
def test_queue_order_strategy_drains_one_queue_first(connect, order, expected):
    for name in "ab":
        send(connect(), name, *name * 3)

    assert receive(connect(queue_order_strategy=order), [Queue("b"), Queue("a")], 6) == [*expected]


def test_prefetch_count_applies_to_all_queues_together(connect):
    connection, held = connect(), []
    for name in "ab":
        send(connection, name, 1, 2, 3)
    with connection.Consumer([Queue("a"), Queue("b")], on_message=held.append, prefetch_count=2):
        with suppress(TimeoutError):
            while True:
                connection.drain_events(timeout=0.5 if len(held) > 1 else 30)
        wait_until(lambda: size(connection, "a") + size(connection, "b") == 4)

    assert len(held) == 2


def test_size_and_purge_cover_all_priorities(connect):
    connection = connect()
    send(connection, "jobs", 1, 2)
    send(connection, "jobs", 3, priority=9)
    send(connection, "jobs", 4, headers={"eta": "2999-01-01T00:00:00+00:00"})

    assert tuple(connection.default_channel.queue_declare("jobs")) == ("jobs", 3, 0)
    assert connection.default_channel.queue_purge("jobs") == 4
    assert size(connection, "jobs") == 0


def test_passive_declaration_of_a_missing_queue_raises(connect):
    with pytest.raises(ChannelError, match="NOT_FOUND"):
        size(connect(), "missing")


def test_deleted_queue_loses_its_messages_and_bindings(connect):
    Queue("jobs", Exchange("work"), "key")(connect()).declare()
    send(connect(), "key", 1, exchange="work")
    channel = connect().default_channel

    assert channel.queue_delete("jobs", if_empty=True) is None
    assert channel.queue_delete("jobs") == 1
    assert channel.list_bindings() == []


def test_recover_returns_what_a_multiple_acknowledgement_left(connect):
    connection = connect()
    send(connection, "jobs", 1, 2, 3)
    _, second, _ = (connection.default_channel.basic_get("jobs") for _ in range(3))
    second.ack(multiple=True)
    connection.default_channel.basic_recover(requeue=True)

    assert wait_until(lambda: get_all(connection, "jobs")) == [3]


def test_qos_counts_finds_and_settles_unacknowledged_messages(connect):
    connection = connect()
    channel = connection.default_channel
    send(connection, "jobs", 1, 2)
    channel.basic_qos(prefetch_count=2)
    first, second = (channel.basic_get("jobs") for _ in range(2))
    assert (channel.qos.can_consume(), channel.qos.get(second.delivery_tag)) == (False, second)
    channel.qos.ack(first.delivery_tag)
    assert channel.qos.can_consume_max_estimate() == 1
    channel.qos.restore_unacked()

    assert wait_until(lambda: get_all(connection, "jobs")) == [2]


@pytest.mark.parametrize("method", ["exchange_bind", "exchange_unbind", "flow", "basic_recover"])
def test_what_redis_does_not_support_raises(connect, method):
    with pytest.raises(NotImplementedError, match="support"):
        getattr(connect().default_channel, method)("")


def test_reply_queue_is_not_a_topic_and_takes_a_requeued_message_back(connect, ottla_shared_broker):
    name = str(uuid4())
    Queue(name, auto_delete=True)(connect()).declare()
    send(connect(), name, 1, 2)
    wait_until(lambda: connect().default_channel.basic_get(name)).requeue()

    assert receive(connect(), [Queue(name, auto_delete=True)], 2) == [1, 2]
    with Admin(ottla_shared_broker.grpc) as admin:
        assert not any(name in topic for topic in admin.list_topics())


def test_durable_queue_may_be_named_like_a_reply_queue(connect):
    name = str(uuid4())
    Queue(name)(connect()).declare()
    send(connect(client_id="another process"), name, "kept")
    close_publishers()

    assert get_all(connect(), name) == ["kept"]


def test_each_of_several_threads_returns_when_its_own_messages_are_stored(connect):
    def send_and_count(queue):
        connection, sizes = connect(), []
        for number in range(10):
            send(connection, queue, number)
            sizes.append(size(connection, queue))
        return sizes

    with ThreadPoolExecutor(4) as pool:
        assert list(pool.map(send_and_count, "abcd")) == [list(range(1, 11))] * 4


def test_batch_is_sent_when_it_ends(connect):
    producer = connect().Producer()
    if not hasattr(producer, "batch"):
        pytest.skip("needs kombu 5.7")
    with producer.batch():
        for body in range(3):
            producer.publish(body, routing_key="jobs")
        assert get_all(connect(), "jobs") == []

    assert get_all(connect(), "jobs") == [0, 1, 2]


FORKING = """
import os, sys
from kombu import Connection
import ottla.celery
from ottla.client.blocking import Consumer

url, address, topic = sys.argv[1:]
Connection(url).Producer().publish("parent", routing_key="jobs")
with Consumer(topic, bootstrap_servers=address):
    if not (pid := os.fork()):
        Connection(url).Producer().publish("child", routing_key="jobs")
        os._exit(0)
    os.waitpid(pid, 0)
"""


def test_child_publishes_although_it_was_forked_beside_a_consumer(
    connect, ottla_shared_broker, tmp_path
):
    """In a program of its own, because other tests start gRPC here with its fork handlers."""
    url, broker = connect().as_uri(), ottla_shared_broker
    with running(tmp_path, "-c", FORKING, url, broker.grpc, broker.topic()) as program:
        assert program.process.wait(60) == 0, program.output.read_text()

    assert get_all(connect(), "jobs") == ["parent", "child"]


FORKING_WHEN_IDLE = """
import os, sys
from kombu import Connection
from ottla.celery.relay_process import RelayProcess

def publish(body):
    Connection(sys.argv[1]).Producer().publish(body, routing_key="jobs")
    return RelayProcess.is_shared()

publish("before")
if not (pid := os.fork()):
    os._exit(publish("child"))
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) or publish("after"))
"""


def test_both_processes_publish_without_a_relay_after_an_idle_sender_forks(connect, tmp_path):
    with running(tmp_path, "-c", FORKING_WHEN_IDLE, connect().as_uri()) as program:
        assert program.process.wait(60) == 0, program.output.read_text()

    assert get_all(connect(), "jobs") == ["before", "child", "after"]


@pytest.mark.parametrize("has_relay", [False, True])
def test_unconfirmed_message_raises_and_is_not_sent_again(ottla_broker, has_relay):
    close_publishers()
    url = f"ottla://{ottla_broker.grpc}"
    with Connection(url, transport_options={"socket_timeout": 3}) as connection:
        if has_relay:
            get_all(connection, "jobs")
        send(connection, "jobs", "first")
        ottla_broker.pause()
        resuming = {"errback": lambda *_: ottla_broker.resume()}
        with pytest.raises(OperationalError, match="may be stored"):
            send(connection, "jobs", "second", retry=True, retry_policy=resuming)
        ottla_broker.resume()

        assert get_all(connection, "jobs").count("second") <= 1


def test_health_check_fails_once_the_broker_is_dead(ottla_broker):
    with Connection(f"ottla://{ottla_broker.grpc}", connect_timeout=1) as connection:
        connection.ensure_connection(max_retries=3)
        ottla_broker.kill()
        with connection.clone() as new, pytest.raises(OperationalError):
            new.ensure_connection(max_retries=0)


def test_deleted_exchange_loses_its_bindings_unless_it_must_be_unused(connect):
    exchange = Exchange("news", "topic")
    Queue("all", exchange, "#")(connect()).declare()

    exchange(connect()).delete(if_unused=True)
    assert connect().default_channel.get_bindings() == [
        {"destination": "all", "source": "news", "routing_key": "#"}
    ]
    exchange(connect()).delete()

    assert connect().default_channel.get_bindings() == []


def test_result_of_a_declaration_is_a_sequence_of_name_messages_and_consumers(connect):
    send(connect(), "jobs", 1, 2)

    declared = connect().default_channel.queue_declare("jobs")

    assert (len(declared), list(declared)) == (3, ["jobs", 2, 0])


def test_message_that_is_requeued_through_qos_is_delivered_again(connect):
    connection = connect()
    channel = connection.default_channel
    send(connection, "jobs", 1)

    channel.qos.reject(channel.basic_get("jobs").delivery_tag, requeue=True)

    assert wait_until(lambda: get_all(connection, "jobs")) == [1]


def take_envelope(connection, body):
    """Return a message in the form that kombu's virtual transports store."""
    send(connection, "envelopes", body)
    return connection.default_channel._get("envelopes")


def test_get_of_the_virtual_interface_raises_for_an_empty_queue(connect):
    with pytest.raises(Empty):
        connect().default_channel._get("jobs")


@pytest.mark.parametrize("kind", ["direct", "topic", "fanout"])
def test_exchange_types_of_kombu_deliver_through_the_channel(connect, kind):
    connection, bodies = connect(), []
    channel, envelope = connection.default_channel, take_envelope(connect(), "result")
    queue = Queue("chess", Exchange("news", kind), "sport")
    with connection.Consumer([queue], callbacks=[lambda body, _: bodies.append(body)], no_ack=True):
        channel.typeof("news").deliver(envelope, "news", "sport")
        channel.drain_events(timeout=30)

    assert bodies == ["result"]


def test_publisher_stores_an_envelope_in_a_queue(connect):
    Publisher.of(connect()).publish("jobs", take_envelope(connect(), "work"))

    assert get_all(connect(), "jobs") == ["work"]


def test_consumer_of_a_missing_queue_raises_if_it_may_not_create_it(connect):
    connection = connect(allow_auto_create_topics=False)
    connection.default_channel.basic_consume(
        "missing", no_ack=True, callback=print, consumer_tag="a"
    )

    with pytest.raises(BrokerConnectionError, match="missing' does not exist"):
        connection.drain_events(timeout=30)


def test_unregistered_connection_leaves_no_reader_in_the_event_loop(connect):
    connection = connect()
    with closing(Hub()) as hub, connection.Consumer([Queue("jobs")]):
        connection.register_with_event_loop(hub)
        assert hub.readers

        connection.transport.unregister_from_event_loop(connection.connection, hub)

        assert not hub.readers


def test_stopped_step_of_disabled_prefetch_leaves_no_callback_in_the_event_loop(connect):
    from ottla.celery._internal.prefetch import FetchWhenIdle  # noqa: PLC0415 -- imports Celery

    with closing(Hub()) as hub:
        consumer = SimpleNamespace(
            task_consumer=connect().Consumer([]),
            controller=SimpleNamespace(max_concurrency=1),
            hub=hub,
            timer=hub.timer,
        )
        step = FetchWhenIdle(consumer)
        step.start(consumer)
        assert hub.on_tick

        step.stop(consumer)

        assert not hub.on_tick
