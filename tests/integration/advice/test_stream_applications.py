"""Offsets do not go back without a stream application's state, and the refusals name what does.

``tests/streams`` has real applications. Here, :class:`Stopped` leaves behind what one of them does.
"""

from uuid import uuid4

import pytest

from ottla.client import NewTopic, TopicPartition
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.errors import PolicyViolationError
from ottla.model.stream_checkpoints import (
    Checkpoints,
    Position,
    checkpoint_topic,
    mismatch,
    role_key,
)
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.timeout(120)]

START_MS = 1_700_000_000_000


class Stopped:
    """A group that has read 6 of 10 records, from ``START_MS + 1`` to ``START_MS + 10``."""

    def __init__(self, broker, admin):
        self.broker, self.admin = broker, admin
        self.group = f"app{uuid4().hex[:8]}"
        self.input = TopicPartition(f"{self.group}.sales", 0)
        self.changelog = f"changelog__{self.group}--sales--default"
        self.create(self.input.topic)
        with Producer(broker.grpc) as producer:
            for number in range(1, 11):
                producer.send(self.input.topic, b"{}", timestamp_ms=START_MS + number)
        admin.alter_group_offsets(self.group, {self.input: 6})

    def create(self, topic):
        self.admin.create_topics([NewTopic(topic, 1, configs={"retention.ms": "-1"})])

    def add_state(self):
        self.create(self.changelog)
        self.create(checkpoint_topic(self.group))
        self.record(role_key("input", self.input.topic), 0)
        self.record(role_key("changelog", self.changelog), 0)
        self.record(Position("read", *self.input).key, 6)

    def record(self, key, value):
        with Producer(self.broker.grpc) as producer:
            producer.send(checkpoint_topic(self.group), b"%d" % value, key=key)

    def offset(self):
        return self.admin.group_offsets(self.group)[self.input].offset

    def refusal_to_start(self):
        checkpoints = Checkpoints()
        with Consumer(bootstrap_servers=self.broker.grpc) as consumer:
            partition = TopicPartition(checkpoint_topic(self.group), 0)
            consumer.assign([partition])
            consumer.seek(partition, 0)
            end = consumer.end_offsets([partition])[partition]
            while consumer.position(partition) < end:
                for record in consumer.getmany(timeout_ms=100).get(partition, ()):
                    checkpoints.replay(record.key, record.value)
        at = self.admin.group_offsets(self.group)[self.input]
        committed = {self.input: (at.offset, at.metadata)}
        return mismatch(self.group, checkpoints, committed, {self.input: range(10)})


@pytest.fixture
def plain(user, ottla_shared_broker):
    user.connect_to(ottla_shared_broker.grpc)
    with Admin(ottla_shared_broker.grpc) as admin:
        yield Stopped(ottla_shared_broker, admin)


@pytest.fixture
def app(plain):
    plain.add_state()
    return plain


@pytest.mark.extended
def test_refused_reset_names_the_command_that_takes_the_state_back_too(user, app):
    refusal = user.run("group", "reset-offsets", app.group, "--to-earliest", "--yes", status=1)
    assert "state" in refusal
    command = user.copy("client/admin/stream_state.py", "group reprocess --from-beginning", refusal)

    question = user.run(*command, status=1)
    assert app.changelog in question
    assert "add --yes" in question
    assert app.offset() == 6

    user.run(*command, "--yes")
    assert app.offset() == 0
    assert app.changelog not in app.admin.list_topics()
    assert app.refusal_to_start() is None


def test_commands_do_not_delete_the_offsets_alone(user, app):
    for words in (["delete"], ["delete-offsets", "--topic", app.input.topic]):
        assert "group reprocess" in user.run("group", *words, app.group, "--yes", status=1)
    assert app.offset() == 6


@pytest.mark.extended
def test_admin_does_not_take_back_the_offsets_alone(app):
    with pytest.raises(PolicyViolationError, match="group reprocess"):
        app.admin.alter_group_offsets(app.group, {app.input: 5})
    with pytest.raises(PolicyViolationError, match="group reprocess"):
        app.admin.delete_group_offsets(app.group, [app.input])
    with pytest.raises(PolicyViolationError, match="group reprocess"):
        app.admin.delete_group(app.group)


@pytest.mark.slow
def test_console_skips_a_record_but_does_not_go_back(app):
    browser, path = Browser(app.broker.http), "/reset-group"

    assert "group reprocess" in browser.post(path, group=app.group, to="start").raw
    browser.confirm(path, browser.post(path, group=app.group, to="skip"))

    assert app.offset() == 7
    assert app.refusal_to_start() is None


def test_group_is_deleted_after_its_internal_topics(user, app):
    app.admin.delete_topics([app.changelog, checkpoint_topic(app.group)])

    user.run("group", "delete", app.group, "--yes")

    assert app.group not in [each.group_id for each in app.admin.list_groups()]


def test_offsets_behind_the_state_are_restored(user, app):
    app.record(Position("read", *app.input).key, 8)

    user.follow("model/stream_checkpoints.py", "group restore-offsets", app.refusal_to_start())

    assert app.offset() == 8
    assert app.refusal_to_start() is None


@pytest.mark.extended
def test_state_ahead_of_the_offsets_is_rebuilt(user, app):
    app.record(Position("read", *app.input).key, 8)
    refusal = app.refusal_to_start()

    user.follow("model/stream_checkpoints.py", "group reprocess --from-beginning", refusal, "--yes")

    assert app.refusal_to_start() is None


def test_state_with_records_that_were_truncated_is_rebuilt_only_on_request(user, app):
    app.record(Position("read", *app.input).key, 12)
    refusal = user.run("group", "restore-offsets", app.group, status=1)

    refusal = user.follow(
        "client/admin/reprocessing.py", "group reprocess --from-beginning", refusal, status=1
    )
    assert "ends at offset 10, not 12" in refusal
    user.run("group", "reprocess", app.group, "--from-beginning", "--allow-missing-input", "--yes")

    assert app.refusal_to_start() is None


@pytest.mark.extended
def test_state_is_not_deleted_if_its_input_is_gone(user, app):
    app.admin.delete_records({app.input: 2})

    refusal = user.run(
        "group", "reprocess", app.group, "--from-timestamp", START_MS + 5, "--yes", status=1
    )

    assert "begins at offset 2" in refusal
    assert app.offset() == 6
    assert app.changelog in app.admin.list_topics()


def test_application_is_not_reprocessed_while_it_runs(user, app):
    with Consumer(app.input.topic, bootstrap_servers=app.broker.grpc, group_id=app.group) as member:
        while not member.assignment():
            member.getmany(timeout_ms=100)
        refusal = user.run("group", "reprocess", app.group, "--from-beginning", "--yes", status=1)
        member.rewind()

    assert "1 active member" in refusal


def test_application_that_reads_its_own_results_is_not_reprocessed(user, app):
    app.record(role_key("output", app.input.topic), 0)

    refusal = user.run("group", "reprocess", app.group, "--from-beginning", "--yes", status=1)

    assert "reads its own results" in refusal


@pytest.mark.extended
@pytest.mark.parametrize(("time_ms", "offset"), [(START_MS + 4, 3), (START_MS + 9, 6)])
def test_application_without_state_goes_back_to_the_time_but_skips_nothing(
    user, plain, time_ms, offset
):
    user.run("group", "reprocess", plain.group, "--from-timestamp", time_ms, "--yes")

    assert plain.offset() == offset


@pytest.mark.parametrize(
    ("topic", "remedy"),
    [
        ("{}-totals-changelog", "kafka-streams-application-reset.sh"),
        ("changelog__{}--sales--default", "start it once with this version"),
    ],
)
def test_application_that_would_keep_its_local_state_does_not_go_back(user, plain, topic, remedy):
    plain.create(topic.format(plain.group))

    for words in (("reset-offsets", "--to-earliest"), ("reprocess", "--from-beginning")):
        assert remedy in user.run("group", *words, plain.group, "--yes", status=1)


def test_changelog_of_an_application_with_a_longer_name_is_not_the_groups(user, plain):
    plain.admin.alter_group_offsets(f"{plain.group}-v2", {plain.input: 1})
    plain.create(f"{plain.group}-v2-totals-changelog")

    user.run("group", "reset-offsets", plain.group, "--to-earliest", "--yes")

    assert plain.admin.group_offsets(plain.group)[plain.input].offset == 0


@pytest.mark.extended
def test_repartition_topic_is_not_read_again_together_with_its_input(user, plain):
    copies = TopicPartition(f"repartition__{plain.group}--sales--item", 0)
    plain.create(copies.topic)
    plain.admin.alter_group_offsets(plain.group, {copies: 6})

    with pytest.raises(PolicyViolationError, match="copies of its input"):
        plain.admin.alter_group_offsets(plain.group, {plain.input: 0, copies: 0})
    plain.admin.alter_group_offsets(plain.group, {plain.input: 0})
