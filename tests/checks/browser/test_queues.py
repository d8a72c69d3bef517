"""A queue's jobs and dead letters can be read and changed, also on a narrow screen."""

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from tests.checks.browser.test_layout import TOO_WIDE

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def test_dead_letters_are_listed_and_discarded_after_a_confirmation(page, cluster):
    name = "thumbnails" * 6
    with Admin(cluster.grpc) as admin, Producer(cluster.grpc) as producer:
        admin.create_queue(name)
        producer.send(name, b'{"image": "%b"}' % (b"x" * 300))
    page.set_viewport_size({"width": 400, "height": 800})
    with Worker(name, lambda _, job: job.reject("no such image"), bootstrap_servers=cluster.grpc):
        page.goto("/queues")
        assert not page.locator("html, .wide").evaluate_all(TOO_WIDE)
        page.get_by_role("link", name=name).click()
        page.get_by_text("no such image").wait_for()
        assert not page.locator("html, .wide").evaluate_all(TOO_WIDE)

    page.get_by_role("button", name="Discard all").click()
    page.get_by_role("button", name="Discard 1 dead letter").click()

    page.get_by_text("There are no dead letters").wait_for()


def test_scheduled_jobs_are_found_run_and_cancelled(page, cluster):
    with Admin(cluster.grpc) as admin, Producer(cluster.grpc) as producer:
        admin.create_queue("reminders")
        for name in ("ada", "bob", "eve" * 100):
            task = {"task": "shop.tasks.remind", "args": [name], "kwargs": {}}
            producer.send("reminders", task, delay=86_400)
    page.set_viewport_size({"width": 400, "height": 800})
    page.goto("/queues/reminders")
    page.get_by_role("link", name="Scheduled 3").click()
    page.get_by_text("'ada'").wait_for()
    assert not page.locator("html, .wide").evaluate_all(TOO_WIDE)

    page.get_by_label("Find jobs").fill("BOB")
    page.keyboard.press("Enter")
    page.locator("mark").wait_for()
    page.get_by_role("button", name="Run now").click()
    page.get_by_text("shop.tasks.remind('bob').").wait_for()
    page.get_by_role("link", name="Waiting").click()
    page.get_by_text("'bob'").wait_for()
    page.locator("td.short a").click()
    page.get_by_text("Open the record").wait_for()
    assert not page.locator("html").evaluate_all(TOO_WIDE)
    page.get_by_role("button", name="Cancel…").click()
    page.get_by_role("button", name="Cancel 1 job").click()

    page.get_by_text("There are no waiting jobs").wait_for()
