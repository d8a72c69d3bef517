"""What blocks the promotion of a copy ends when the user follows the message."""

from contextlib import contextmanager

import pytest

from ottla.client.admin.values import NewTopic
from ottla.client.blocking import Admin, Producer
from ottla.model.ids import TopicPartition
from ottla.testing.broker_process import BrokerProcess
from tests.integration.advice.user import eventually, read_until, running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

WEB = TopicPartition("web", 0)


@pytest.fixture
def old():
    with BrokerProcess() as broker, Producer(broker.grpc_address) as producer:
        with Admin(broker.grpc_address) as admin:
            admin.create_topics([NewTopic("web", 1)])
        for value in (b"first", b"second", b"third"):
            producer.send_and_wait("web", value)
        yield broker


@pytest.fixture
def new(user):
    with BrokerProcess() as broker, Admin(broker.grpc_address) as admin:
        user.connect_to(broker.grpc_address)
        yield admin


@pytest.fixture
def source(old):
    return "--from", f"kafka://{old.kafka_address}"


@contextmanager
def mirroring(user, *command):
    """Run a mirror, and begin the block when the promotion is ready."""
    with running(*command):
        eventually(lambda: '"ready": true' in user.run("mirror", "status", "--json", status=None))
        yield


def promoted_records(user):
    user.run("mirror", "promote", "--all")
    return user.run("consume", "web", "--from-beginning").split()


@pytest.mark.usefixtures("new")
def test_cluster_without_copies_gets_them(user, source):
    refusal = user.run("mirror", "status", status=1)

    with mirroring(user, *user.copy("cli/mirror/copies.py", "mirror run", refusal), *source):
        assert promoted_records(user) == ["first", "second", "third"]


@pytest.mark.usefixtures("new")
def test_selected_topic_without_a_copy_gets_one(user, source):
    refusal = user.run("mirror", "promote", "--all", *source, status=1)

    with mirroring(user, *user.copy("tools/mirror/survey.py", "mirror run", refusal), *source):
        assert promoted_records(user) == ["first", "second", "third"]


def test_topic_of_the_same_name_makes_way_for_the_copy(user, new, source):
    new.create_topics([NewTopic("web", 1)])
    with running("mirror", "run", *source) as mirror:
        warning = read_until(mirror, "tells which")

    blocker = user.follow("tools/mirror/status.py", "mirror status", warning, *source, status=1)
    user.follow("tools/mirror/namesakes.py", "topic delete", blocker, "--yes")

    with mirroring(user, "mirror", "run", *source):
        assert promoted_records(user) == ["first", "second", "third"]


def test_group_that_tried_the_copy_gets_the_offset_of_the_source(user, old, new, source):
    with mirroring(user, "mirror", "run", *source):
        new.alter_group_offsets("billing team", {WEB: 3})
    with Admin(old.grpc_address) as admin:
        admin.alter_group_offsets("billing team", {WEB: 1})
    refusal = user.run("mirror", "promote", "--all", status=1)

    user.follow("tools/mirror/group_status.py", "group delete-offsets --topic", refusal, "--yes")

    user.run("mirror", "promote", "--all")
    assert new.group_offsets("billing team")[WEB].offset == 1


def test_finished_queue_does_not_run_its_jobs_again(user, old, new, source):
    with Admin(old.grpc_address) as admin:
        admin.reset_queue("web", {WEB: 3})
    with running("mirror", "run", *source):
        eventually(lambda: '"lag": 0' in user.run("mirror", "status", "--json", status=1))
        refusal = user.run("mirror", "promote", "--all", status=1)

        user.run("queue", "create", "web")
        user.follow(
            "tools/mirror/leftovers.py", "queue reset --topic --to-latest", refusal, "--yes"
        )

        user.run("mirror", "promote", "--all")
    assert new.describe_queue("web").waiting == 0
