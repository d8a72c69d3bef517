"""``ottla queue`` and the console operate a real queue, and the advice about queues works."""

import json
import time
from dataclasses import dataclass
from uuid import uuid4

import pytest

from ottla.client import TopicPartition
from ottla.client.blocking import Admin, Producer, Worker
from ottla.model.errors import InvalidRequestError
from tests.integration.advice.user import eventually
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

MARKUP = "<script>alert(1)</script>\x1b[2J"


def reject(value: str, job):
    job.reject(f"cannot take {value}")


@pytest.fixture
def broker(user, ottla_broker):
    """The shared broker may have more queues than ``ottla doctor`` examines."""
    user.connect_to(ottla_broker.grpc)
    return ottla_broker


@pytest.fixture
def queue(broker):
    """A queue with two dead letters."""
    queue = broker.queue()
    queue.send(MARKUP)
    queue.run(reject)
    queue.send("second")
    queue.run(reject)
    return queue


def document(user, *arguments):
    return json.loads(user.run("queue", *arguments, "--json").splitlines()[0])


def test_new_queue_is_listed_with_its_waiting_records(user, broker):
    name = f"new-{uuid4().hex[:8]}"
    assert f"created queue {name}" in user.run("queue", "create", name)
    assert "already exists" in user.run("queue", "create", name)
    with Producer(broker.grpc) as producer:
        producer.send_and_wait(name, b"x", timestamp_ms=int(time.time() - 3_600) * 1000)

    (row,) = (each for each in document(user, "list") if each["queue"] == name)

    assert (row["waiting"], row["dead"], row["oldest_seconds"] // 60) == (1, 0, 60)


@dataclass
class Invoice:
    order: int


def test_dead_letter_with_a_schema_is_decoded(user, broker):
    def fail(invoice: Invoice, job):
        job.reject("no address")

    queue = broker.queue()
    with Producer(broker.grpc, value_schema="avro") as producer:
        producer.send(queue.name, Invoice(4711))
    queue.run(fail)

    assert '{"order":4711}' in user.run("queue", "dead-letters", queue.name)
    assert document(user, "dead-letters", queue.name)[0]["value_decoded"] == {"order": 4711}
    assert "value_decoded" not in document(user, "dead-letters", queue.name, "--raw")[0]


def test_dead_letters_are_listed_resent_and_discarded(user, queue):
    eventually(lambda: queue.describe().dead == 2)
    table = user.run("queue", "dead-letters", queue.name)
    assert "cannot take second" in table
    assert "\x1b" not in table
    assert document(user, "dead-letters", queue.name)[0]["value"] == MARKUP

    assert document(user, "resend", queue.name, "1")["resent"] == 1
    assert "add --yes" in user.run("queue", "discard", queue.name, "--all", status=1)
    assert document(user, "discard", queue.name, "--all", "--yes")["discarded"] == 1

    (described,) = document(user, "describe", queue.name)
    assert (described["waiting"], described["dead"]) == (1, 0)


def test_resending_warns_about_another_group(user, broker, queue):
    with Admin(broker.grpc) as admin:
        admin.alter_group_offsets("audit", {TopicPartition(queue.name, 0): 0})

    assert "group audit also reads" in user.run("queue", "resend", queue.name, "--all", status=1)
    user.run("queue", "resend", queue.name, "--all", "--yes")
    assert "a second time" not in user.run("queue", "resend", queue.name, "--all")


def test_group_commands_point_to_the_queue_commands(user, queue):
    refusal = user.run("group", "lag", queue.name, status=1)
    assert queue.name in user.follow("client/admin/lags.py", "queue list", refusal)

    refusal = user.run("group", "reset-offsets", queue.name, "--to-earliest", status=1)
    arguments = (queue.name, "--to-earliest", "--yes")
    user.follow("client/admin/resets.py", "queue reset", refusal, *arguments)
    assert queue.describe().waiting == 2


def test_unknown_queue_fails_every_command(user, queue):
    for command in (["dead-letters"], ["resend", "--all"], ["delete", "--yes"], ["describe"]):
        refusal = user.run("queue", *command, "missing", status=1)

    assert queue.name in user.follow("client/admin/queue_state.py", "queue list", refusal)


def test_altered_setting_is_described(user, queue):
    user.run("queue", "alter", queue.name, "--config", "share.delivery.count.limit=7")

    assert "share.delivery.count.limit\t7" in user.run("queue", "describe", queue.name)


def test_queue_is_deleted_only_without_members_and_after_confirmation(user, broker, queue):
    user.run("queue", "discard", queue.name, "0", "--yes")
    with Worker(queue.name, reject, bootstrap_servers=broker.grpc):
        eventually(lambda: queue.describe().members)
        assert "1 active member" in user.run("queue", "delete", queue.name, "--yes", status=1)
    assert "with 1 dead letter" in user.run("queue", "delete", queue.name, status=1)

    user.run("queue", "delete", queue.name, "--yes")

    assert queue.name not in user.run("topic", "list") + user.run("queue", "list")


def test_share_group_of_another_client_is_shown_and_keeps_its_topic(user, broker, ottla_topic):
    group = "../<b>odd</b>"
    with Admin(broker.grpc) as admin:
        admin.reset_queue(group, {TopicPartition(ottla_topic, 0): 0})
    assert group in user.run("queue", "list")
    browser = Browser(broker.http)
    link = "/queues?name=..%2F%3Cb%3Eodd%3C%2Fb%3E"
    assert link in browser.get("/queues").raw
    assert "drops failed records" in browser.get(link).text

    user.run("queue", "delete", group, "--yes")

    assert ottla_topic in user.run("topic", "list")


def test_first_worker_fails_if_jobs_have_expired(user, broker):
    topic, done = broker.topic(), []
    with Producer(broker.grpc) as producer, Admin(broker.grpc) as admin:
        for job in (b"expired", b"remaining"):
            producer.send_and_wait(topic, job, partition=0)
        admin.delete_records({TopicPartition(topic, 0): 1})
    with pytest.raises(InvalidRequestError, match="up to 1 job ") as raised:
        Worker(topic, done.append, bootstrap_servers=broker.grpc).start()

    user.follow("client/worker/creation.py", "queue create", str(raised.value))

    with Worker(topic, done.append, bootstrap_servers=broker.grpc):
        eventually(lambda: done == [b"remaining"])


def test_stuck_dead_letters_are_reported(user, broker):
    queue = broker.queue()
    user.run("topic", "delete", f"dlq.{queue.name}", "--yes")
    queue.send("x")
    with Worker(queue.name, reject, bootstrap_servers=broker.grpc, allow_auto_create_topics=False):
        eventually(lambda: queue.describe().archiving_error)

    assert "cannot be written" in user.run("queue", "describe", queue.name)
    assert user.finding(f"Queue {queue.name} cannot write 1 dead letter")
    user.run("queue", "create", queue.name)
    assert len(queue.wait(timeout_s=40)) == 1


def test_console_shows_dead_letters_as_text_and_sends_them_again(broker, queue):
    browser = Browser(broker.http)
    page = browser.get(f"/groups/{queue.name}")
    assert "cannot take <script>" in page.text
    assert "<script>alert" not in page.raw

    form = {"queue": queue.name, "ids": "0"}
    assert "Resent 1 dead letter" in browser.post("/dead-letters", action="resend", **form).text
    assert "Nothing was changed" in browser.post("/dead-letters", action="resend", **form).text
    form = {"queue": queue.name, "ids": "1", "action": "discard"}
    question = browser.post("/dead-letters", **form)
    assert question.status == 409
    assert "There are no dead letters" in browser.confirm("/dead-letters", question).text


def test_empty_console_page_is_filled_by_its_suggestion(user, ottla_broker):
    user.connect_to(ottla_broker.grpc)
    browser = Browser(ottla_broker.http)

    user.follow(
        "tools/console/templates/queues.html", "queue create", page(ottla_broker), NAME="jobs"
    )

    assert "jobs idle" in browser.get("/queues").text


def page(broker):
    return Browser(broker.http).get("/queues").raw


RIGHTS_TO_SEE = (
    "describe --topic jobs",
    "describe --group jobs",
    "describe-configs --group jobs",
    "read --topic dlq.jobs --prefix",
)
RIGHTS_TO_RESEND = (
    "create --topic dlq.jobs --prefix",
    "write --topic dlq.jobs --prefix",
    "write --transactional-id dlq.jobs.resolved",
    "write --topic jobs",
)


@pytest.mark.ottla(settings={"authorizer.enable": "true", "super.users": "User:ANONYMOUS"})
def test_console_needs_the_documented_rights_of_its_user(user, ottla_broker):
    def grant(rights):
        for right in rights:
            user.run("acl", "add", "ann", *right.split())

    user.connect_to(ottla_broker.grpc)
    with Admin(ottla_broker.grpc) as admin:
        admin.set_password("ann", "secret")
    queue = ottla_broker.queue("jobs")
    queue.send("private")
    queue.run(reject)
    browser = Browser(ottla_broker.http, user="ann:secret")
    form = {"queue": "jobs", "ids": "0", "action": "resend"}

    assert "jobs" not in browser.get("/queues").text
    grant(RIGHTS_TO_SEE[:-1])
    assert "cannot be shown" in browser.get("/queues/jobs").text
    grant(RIGHTS_TO_SEE[-1:])
    assert "cannot take private" in browser.get("/queues/jobs").text
    grant(RIGHTS_TO_RESEND[:-1])
    assert browser.post("/dead-letters", **form).status == 400
    assert queue.describe().dead == 1
    grant(RIGHTS_TO_RESEND[-1:])
    assert "Resent 1 dead letter" in browser.post("/dead-letters", **form).text
    assert queue.describe().dead == 0
