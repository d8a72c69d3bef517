"""Advice on topics, groups, transactions, access control and the empty console works."""

import html
import subprocess
import time
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

import pytest

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from ottla.model.errors import ClusterAuthorizationError
from ottla.testing.broker_process import BrokerProcess
from tests.integration.advice.user import eventually, page
from tests.support.commands import OTTLA
from tests.support.kafka_frames import KafkaConnection

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

SETTINGS = (
    "authorizer.enable=true",
    "allow.everyone.if.no.acl.found=true",
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
)
_MANAGER = ("--set", "super.users=User:ANONYMOUS")


def new_broker():
    return BrokerProcess(arguments=[word for each in SETTINGS for word in ("--set", each)])


@pytest.fixture(scope="module")
def shared():
    with new_broker() as broker:
        yield broker


@pytest.fixture
def address(user, shared):
    user.connect_to(shared.grpc_address)
    return shared.grpc_address


def test_empty_console_is_filled_by_its_suggestions(user):
    with new_broker() as broker:
        user.connect_to(broker.grpc_address)
        overview = eventually(lambda: "checks of" in (text := page(broker, "/")) and text)
        user.follow("tools/console/templates/overview.html", "doctor", overview, status=None)
        user.follow(
            "tools/console/templates/topics.html",
            "topic create",
            page(broker, "/topics"),
            NAME="web",
        )
        records = page(broker, "/topics/web/records")
        for produce in (
            user.copy("tools/console/templates/overview.html", "produce", overview),
            user.copy("tools/console/templates/records.html", "produce", records),
        ):
            subprocess.run([*OTTLA, *produce], input=b"hello\n", check=True, timeout=60)
        assert "hello" in page(broker, "/topics/web/records")

        once = ("--from-beginning", "--max", "1")
        groups, readers = page(broker, "/groups"), page(broker, "/topics/web/groups")
        user.follow(
            "tools/console/templates/groups.html",
            "consume --group",
            groups,
            *once,
            TOPIC="greetings",
            NAME="a",
        )
        user.follow(
            "tools/console/templates/topic_groups.html",
            "consume --group",
            readers,
            *once,
            NAME="readers",
        )
        assert "readers" in page(broker, "/topics/web/groups")

        user.set_variable("OTTLA_NEW_PASSWORD", "secret")
        access = page(broker, "/access")
        user.follow("tools/console/templates/access.html", "user add", access, NAME="carol")
        user.follow(
            "tools/console/templates/access.html",
            "acl grant --consume",
            access,
            USER="carol",
            NAME="web",
        )
        user.run("acl", "test", "carol", "read", "--topic", "web")
        user.follow(
            "tools/console/templates/quotas.html",
            "quota set",
            page(broker, "/quotas"),
            USER="carol",
        )
        assert "carol" in page(broker, "/quotas")


def test_unknown_names_lead_to_the_lists(user, address):
    user.run("topic", "create", "known")
    consume = user.run("consume", "known", "--group", "readers", "--offset", "-1", status=2)
    reset = ("readers", "--topic", "known", "--to-earliest", "--yes")
    user.follow("cli/records/consume.py", "group reset-offsets", consume, *reset)

    topic = user.run("topic", "describe", "knwon", status=1)
    group = user.run("group", "describe", "raeders", status=1)
    setting = user.run("cluster", "config", "set", "zzz=1", status=1)

    assert "known" in user.follow("cluster/serving/services/topics.py", "topic list", topic)
    assert "readers" in user.follow("coordinator/group_table.py", "group list", group)
    assert "log.retention.ms" in user.follow("controller/configs.py", "settings", setting)


def test_topic_is_altered_until_it_accepts_a_file(user, address, tmp_path):
    file = tmp_path / "records"
    file.write_text(f'{{"partition": 2, "value": "{"x" * 2_000_000}"}}')
    produce = ("produce", "large", file, "--json")

    user.follow(
        "cli/records/input_topic.py", "topic alter --partitions", user.run(*produce, status=1)
    )
    user.follow("cli/records/input_topic.py", "topic alter --config", user.run(*produce, status=1))

    assert "acknowledged: 1 record" in user.run(*produce)


def test_retention_is_lifted_for_a_large_file(user, address, tmp_path):
    file = tmp_path / "large.log"
    file.write_text("a line\n" * 20_000)
    user.run("topic", "create", "tiny", "--config", "retention.bytes=100kB")

    rejected = user.run("produce", "tiny", file, status=1)
    user.follow("client/admin/importing.py", "topic alter --config", rejected)

    user.run("produce", "tiny", file)
    user.run("topic", "delete", "tiny", "--yes")


def test_file_with_a_future_timestamp_is_rejected_whole(user, address, tmp_path):
    file = tmp_path / "future.csv"
    file.write_text(f"id,at\n1,{time.time():.0f}\n2,{time.time() + 86_400:.0f}\n")
    options = ("--timestamp-field", "at", "--time-format", "s")

    printed = user.run("produce", "future", file, *options, status=1)

    assert "line 3 has a timestamp" in printed
    assert "nothing was sent" in printed


def test_stopped_static_member_is_removed(user, address):
    user.run("topic", "create", "jobs")
    with Consumer(
        "jobs", bootstrap_servers=address, group_id="my jobs", group_instance_id="a"
    ) as one:
        eventually(one.assignment)
    reset = ("group", "reset-offsets", "my jobs", "--topic", "jobs", "--to-earliest", "--yes")
    blocked = user.run(*reset, status=1)
    command = user.copy("client/admin/groups.py", "group remove-members", blocked)
    undeleted = user.run("group", "delete", "my jobs", status=1)
    assert command == user.copy("client/admin/groups.py", "group remove-members", undeleted)

    user.run(*command)

    user.run(*reset)
    user.run("group", "delete", "my jobs", "--yes")


def test_denied_access_is_allowed(user, address):
    user.run("topic", "create", "private")
    with Consumer("private", bootstrap_servers=address, group_id="team") as consumer:
        eventually(consumer.assignment)
        noted = user.run("acl", "add", "bob", "read", "--topic", "private")
        hidden = user.run("group", "describe", "team", status=1)
        rule = ("ANONYMOUS", "read", "--topic", "private")
        user.follow("cluster/serving/access/coordination.py", "acl add", hidden, *rule)
        user.run("group", "describe", "team")

    denied = user.run("topic", "delete", "private", status=1)
    rule = ("ANONYMOUS", "delete", "--topic", "private")
    user.follow("cluster/serving/access/authorizer.py", "acl add", denied, *rule)
    user.run("topic", "delete", "private", "--yes")

    user.set_variable("OTTLA_NEW_PASSWORD", "secret")
    user.follow("model/unmatchable.py", "user add", noted, "bob")
    assert "note" not in user.run("acl", "add", "bob", "write", "--topic", "private")


def test_writer_without_any_right_is_granted_its_topic(user):
    with BrokerProcess(arguments=["--set", "authorizer.enable=true", *_MANAGER]) as broker:
        user.connect_to(broker.grpc_address)
        user.set_variable("OTTLA_NEW_PASSWORD", "secret")
        user.run("user", "add", "shop")
        user.run("topic", "create", "sales")
        user.run("acl", "grant", "shop", "--consume", "sales")

        def send():
            with Producer(broker.grpc_address, username="shop", password="secret") as producer:
                producer.send_and_wait("sales", b"sold")

        with pytest.raises(ClusterAuthorizationError) as denied:
            send()
        text = str(denied.value)
        user.follow(
            "cluster/serving/access/authorizer.py",
            "acl grant --produce",
            text,
            USER="shop",
            TOPIC="sales",
        )
        send()


def test_older_records_that_emptying_keeps_are_erased(user, address):
    with Producer(address) as producer:
        producer.send("late", b"recent", partition=0)
        producer.send("late", b"old", partition=0, timestamp_ms=1)

    kept = user.run("topic", "empty", "late", "--before", "1d", "--yes")
    user.follow("client/admin/emptying.py", "erase", kept, "late", "--until", "1d", "--yes")

    assert "older" not in user.run("topic", "empty", "late", "--before", "1d", "--yes")


def test_skip_in_another_partition_leads_to_those_of_the_group(user, address):
    user.run("topic", "create", "stuck")
    user.run("group", "reset-offsets", "stuck", "--topic", "stuck", "--to-earliest", "--yes")

    wrong = user.run("group", "skip", "stuck", "stuk:0:7", status=1)

    assert "stuck" in user.follow("client/admin/skipping.py", "group lag", wrong, "stuck")


def test_denied_deletion_by_topic_id_is_allowed(user, address, shared):
    user.run("topic", "create", "hidden")
    with Admin(address) as admin:
        (topic,) = admin.describe_topics(["hidden"])
    user.run("acl", "add", "dora", "read", "--topic", "hidden")
    request = DeleteTopicsRequest(
        topics=[DeleteTopicState(name=None, topic_id=topic.topic_id)], timeout_ms=10_000
    )
    with KafkaConnection(shared) as kafka:
        (denied,) = kafka.ask(ApiKey.DELETE_TOPICS, 6, request).responses

        rule = ("ANONYMOUS", "delete", "--topic", "hidden")
        user.follow(
            "cluster/serving/access/administration.py", "acl add", denied.error_message, *rule
        )

        (deleted,) = kafka.ask(ApiKey.DELETE_TOPICS, 6, request).responses
    assert (deleted.name, deleted.error_code) == ("hidden", 0)


def test_user_that_a_plaintext_console_rejects_is_added(user, address, shared):
    form = Request(
        f"{shared.http_url}/access/users",
        data=b"name=eve+lee&password=secret",
        headers={"X-Forwarded-Proto": "http"},
    )
    with pytest.raises(HTTPError) as rejected:
        build_opener(ProxyHandler({})).open(form, timeout=20)
    with rejected.value as response:
        shown = html.unescape(response.read().decode())
    user.set_variable("OTTLA_NEW_PASSWORD", "secret")

    user.follow("tools/console/access.py", "user add", shown)

    assert "eve lee" in user.run("user", "list")


def test_missing_rule_leads_to_the_list(user, address):
    user.run("acl", "add", "ann", "read", "--topic", "unused")
    missing = user.run("acl", "remove", "nobody", status=1)

    assert "ann" in user.follow("cli/access/run.py", "acl list", missing)
