"""``ottla queue`` and the console show the jobs of a real queue as text, and change them."""

import json
import re
from dataclasses import dataclass
from html import unescape

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from tests.integration.advice.user import eventually
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(120)]

MARKUP = "<script>alert(1)</script>\x1b[2J"
DAY_S = 86_400


@pytest.fixture
def broker(user, ottla_shared_broker):
    user.connect_to(ottla_shared_broker.grpc)
    return ottla_shared_broker


def schedule(broker, queue, *values, **options):
    with Producer(broker.grpc, **options) as producer:
        for number, value in enumerate(values):
            producer.send(queue.name, value, delay=DAY_S + number, schedule_id=f"order {number}")


def listed(user, queue, state, *options):
    text = user.run("queue", "jobs", queue.name, "--state", state, "--json", *options)
    return json.loads(text.splitlines()[0])


def test_reset_counts_scheduled_jobs_and_a_purge_cancels_them(user, broker):
    queue = broker.queue()
    schedule(broker, queue, "a", "b")
    assert "2 scheduled jobs will be lost" in user.run("queue", "delete", queue.name, status=1)
    assert "2 scheduled records" in Browser(broker.http).get(f"/topics/{queue.name}/delete").text
    advice = user.run("queue", "reset", queue.name, "--to-latest", "--yes")
    assert "2 scheduled jobs" in advice
    assert "add --yes" in user.run("queue", "purge", queue.name, status=1)

    assert "purged 2 jobs" in user.follow("cli/queue/run.py", "queue purge", advice, "--yes")
    assert "scheduled\t0" in user.run("queue", "describe", queue.name)


def test_listed_jobs_are_paged_cancelled_and_run_by_their_ids(user, broker):
    queue = broker.queue()
    schedule(broker, queue, "a", "b", "c")
    assert "--state: 3 scheduled" in user.run("queue", "jobs", queue.name)
    page = listed(user, queue, "scheduled", "--max", "2")
    first, second = (job["id"] for job in page["jobs"])
    (last,) = listed(user, queue, "scheduled", "--after", page["next_cursor"])["jobs"]
    assert last["value"] == "c"

    assert "cancelled 1 job" in user.run("queue", "cancel", queue.name, first, "--yes")
    assert "1 job did not" in user.run("queue", "run-now", queue.name, first, second, status=1)

    eventually(lambda: queue.describe().waiting)
    assert [job["value"] for job in listed(user, queue, "waiting")["jobs"]] == ["b"]
    assert "has no job" in user.run("queue", "job", queue.name, first, status=1)


def test_lists_have_the_first_line_of_an_error_and_a_job_has_all_of_it(user, broker):
    queue = broker.queue()
    queue.send({"task": "shop.mail", "args": [MARKUP], "kwargs": {}})
    queue.run(lambda _, job: job.reject(f"{MARKUP}\n  in send_mail"))
    browser = Browser(broker.http)

    table = user.run("queue", "jobs", queue.name, "--state", "dead", "--search", "SEND_MAIL")
    shown = user.run("queue", "job", queue.name, "0")
    rows = browser.get(f"/jobs?queue={queue.name}&state=dead&find=send_mail")
    page = browser.get(f"/job?queue={queue.name}&id=0")

    assert "shop.mail('<script>" in table
    assert "shop.mail('<script>" in user.run("queue", "dead-letters", queue.name)
    assert "shop.mail" in rows.text
    assert ["in send_mail" in each for each in (table, rows.text)] == [False, False]
    assert ["in send_mail" in each for each in (shown, page.text)] == [True, True]
    assert "\x1b" not in table + shown
    assert "<script>alert" not in rows.raw + page.raw


@dataclass
class Invoice:
    order: int


def test_scheduled_job_with_a_schema_is_decoded(user, broker):
    queue = broker.queue()
    schedule(broker, queue, Invoice(4711), value_schema="avro")
    browser = Browser(broker.http)

    assert '{"order":4711}' in user.run("queue", "jobs", queue.name, "--state", "scheduled")
    assert "4711" in browser.get(f"/jobs?queue={queue.name}&state=scheduled").text
    assert "4711" in browser.get(f"/job?queue={queue.name}&id=scheduled:order%25200").text


def test_console_pages_through_jobs_and_purges_only_after_a_confirmation(broker):
    queue = broker.queue()
    schedule(broker, queue, *(f"letter-{number}." for number in range(51)))
    browser, form = Browser(broker.http), {"queue": queue.name, "action": "purge"}
    first = browser.get(f"/jobs?queue={queue.name}&state=scheduled")
    second = browser.get(unescape(re.search('rel="next" href="([^"]*)"', first.raw)[1]))
    assert [len(re.findall(r"letter-\d+\.", each.text)) for each in (first, second)] == [50, 1]

    question = browser.post("/jobs", **form)
    assert "51 scheduled jobs" in question.text
    assert queue.describe().scheduled == 51
    assert "Purged 51 jobs" in browser.confirm("/jobs", question).text


def test_console_counts_finished_and_failed_attempts(broker):
    def fail_once(_, job):
        if job.attempt == 1:
            job.retry(after=0)

    queue = broker.queue()
    queue.send("a")
    with Worker(queue.name, fail_once, bootstrap_servers=broker.grpc):
        eventually(lambda: not queue.describe().unfinished)

    for query in ("", "?chart=day"):
        assert (
            "1 finished 1 failed" in Browser(broker.http).get(f"/queues/{queue.name}{query}").text
        )


@pytest.mark.parametrize(
    "query", ["state=done", "state=waiting&after=x", "state=scheduled&after=x"]
)
def test_console_rejects_a_wrong_address(broker, query):
    assert Browser(broker.http).get(f"/jobs?queue={broker.queue().name}&{query}").status == 400


@pytest.mark.ottla(settings={"authorizer.enable": "true", "super.users": "User:ANONYMOUS"})
def test_scheduled_jobs_need_the_documented_rights(user, ottla_broker):
    def grant(*rights):
        for right in rights:
            user.run("acl", "add", "ann", *right.split())

    user.connect_to(ottla_broker.grpc)
    with Admin(ottla_broker.grpc) as admin:
        admin.set_password("ann", "secret")
    queue = ottla_broker.queue("jobs")
    schedule(ottla_broker, queue, "private")
    browser, listing = (
        Browser(ottla_broker.http, user="ann:secret"),
        "/jobs?queue=jobs&state=scheduled",
    )
    form = {"queue": "jobs", "action": "purge"}

    grant("describe --group jobs", "describe-configs --group jobs")
    assert "may not describe the topic" in browser.post("/jobs", **form).text
    grant("describe --topic jobs")
    assert "Scheduled 1" in browser.get("/queues/jobs").text
    assert "may not read" in browser.get(listing).text
    grant("read --topic jobs")
    assert "private" in browser.get(listing).text
    grant("read --group jobs", "write --topic jobs")
    assert "__scheduled_records" in browser.confirm("/jobs", browser.post("/jobs", **form)).text
    grant("write --topic __scheduled_records")
    assert "Purged 1 job" in browser.confirm("/jobs", browser.post("/jobs", **form)).text
