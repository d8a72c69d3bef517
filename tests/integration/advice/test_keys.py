"""Each error about a topic's index, compaction or partitions names a command that gets past it."""

from contextlib import suppress
from uuid import uuid4

import pytest

from ottla.client.blocking import Keys, Producer
from ottla.testing.broker_process import BrokerProcess
from tests.support.polling import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

INDEX, COMPACT = ("--config", "key.index=true"), ("--config", "cleanup.policy=compact")


@pytest.fixture(scope="module")
def broker():
    settings = ("offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
    with BrokerProcess(arguments=[word for each in settings for word in ("--set", each)]) as one:
        yield one


@pytest.fixture
def topic(user, broker, request):
    """Returns a function that creates a topic with the key ``a``."""

    def create(*options, partitions=2):
        user.run("topic", "create", name := request.node.name, "--partitions", partitions, *options)
        with Producer(broker.grpc_address) as producer:
            producer.send(name, "1", key="a").result()
        return name

    user.connect_to(broker.grpc_address)
    return create


def test_one_partition_is_indexed_in_place(user, topic):
    name = topic(partitions=1)
    user.follow(
        "cluster/serving/keys/service.py",
        "topic alter --config",
        user.run("key", "get", name, "a", status=1),
    )
    assert user.run("key", "get", name, "a") == "1\n"


def test_several_partitions_are_copied_to_an_index(user, topic):
    name = topic()
    unread = user.run("key", "get", name, "a", status=1)
    unaltered = user.run("topic", "alter", name, *INDEX, status=1)
    user.follow(
        "cluster/serving/keys/service.py", "topic copy --key-index", unread, NEW_TOPIC="first"
    )
    user.follow(
        "common/config/key_index_rules.py", "topic copy --key-index", unaltered, NEW_TOPIC="second"
    )
    assert user.run("key", "get", "first", "a") == user.run("key", "get", "second", "a") == "1\n"


def test_copy_has_no_index(user, topic):
    rejected = user.run("topic", "alter", topic(*INDEX), "--delete-config", "key.index", status=1)
    user.follow("common/config/key_index_rules.py", "topic copy", rejected, NEW_TOPIC="plain")
    assert "has no key index" in user.run("key", "get", "plain", "a", status=1)


def test_copy_of_a_table_has_history(user, topic):
    name = topic(*INDEX, *COMPACT)
    rejected = user.run("topic", "alter", name, "--config", "cleanup.policy=delete", status=1)
    user.follow(
        "common/config/key_index_rules.py",
        "topic copy --key-index --config",
        rejected,
        NEW_TOPIC="events",
    )
    assert user.run("key", "history", "events", "a").endswith("\t1\n")


def test_copy_has_more_partitions(user, topic, broker):
    rejected = user.run("topic", "alter", topic(*INDEX), "--partitions", 7, status=1)
    user.follow(
        "controller/topics.py", "topic copy --key-index --partitions", rejected, NEW_TOPIC="larger"
    )
    with Keys("larger", broker.grpc_address) as keys:
        assert keys.get("a").partition == 5


def test_larger_copy_of_a_table_is_compacted(user, topic):
    rejected = user.run("topic", "alter", topic(*COMPACT), "--partitions", 3, "--yes", status=1)
    copied = user.follow(
        "cluster/serving/services/compacted_topics.py",
        "topic copy --partitions",
        rejected,
        NEW_TOPIC="table",
    )
    assert "3 partitions and cleanup.policy=compact" in copied


def test_larger_copy_keeps_the_order_of_keys(user, topic):
    warning = user.run("topic", "alter", topic(), "--partitions", 3, status=1)
    copied = user.follow(
        "tools/stakes/partitions.py", "topic copy --partitions", warning, NEW_TOPIC="ordered"
    )
    assert "3 partitions" in copied


def test_older_topic_without_quoted_keys_takes_a_uuid_once_its_mark_is_removed(user, broker, topic):
    name, key = topic(*INDEX, "--config", "quoted.keys=true"), uuid4()
    with Keys(name, broker.grpc_address) as keys, Producer(broker.grpc_address) as producer:
        with pytest.raises(TypeError):
            keys.get(key)
        with pytest.raises(TypeError) as refused:
            producer.send(name, "1", key=key)

        user.follow("client/serialization.py", "topic alter --config", str(refused.value))

        wait_until(lambda: _succeeds(lambda: producer.send_and_wait(name, "1", key=key)))
        wait_until(lambda: _succeeds(lambda: keys.get(key)))
    assert user.run("key", "get", name, key) == "1\n"


def _succeeds(call):
    with suppress(TypeError):
        return call()
    return None
