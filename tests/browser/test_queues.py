"""A queue's dead letters can be read and discarded, also on a narrow screen."""

import pytest

from ottla.client.blocking import Admin, Producer, Worker
from tests.browser.test_layout import TOO_WIDE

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
