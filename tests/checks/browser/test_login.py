"""A user finds the first password, logs out, and logs in as another user."""

import pytest

from ottla.client.blocking import Admin

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]

LOG_IN = """([name, password]) => new Promise((done) => {
  const request = new XMLHttpRequest();
  request.open("GET", "/login", true, name, password);
  request.onloadend = done;
  request.send();
})"""
"""Leaves the password with the browser, as its dialog does, which a headless browser lacks."""


@pytest.fixture
def users(cluster):
    with Admin(cluster.grpc) as admin:
        for name in ("ann", "bob"):
            admin.set_password(name, "secret")
        yield
        for name in ("ann", "bob"):
            admin.delete_user(name)


def log_in(page, name):
    page.evaluate(LOG_IN, [name, "secret"])
    page.goto("/topics")
    assert page.locator("header .user").inner_text() == name


@pytest.mark.usefixtures("users")
def test_browser_forgets_the_password_at_logout_and_takes_another(page):
    page.goto("/topics")
    log_in(page, "ann")

    page.get_by_role("link", name="Log out").click()
    page.get_by_role("link", name="Log in", exact=True).wait_for()
    for path in ("/topics", "/brokers/0"):
        page.goto(path)
        assert page.locator("header .user").count() == 0

    log_in(page, "bob")


@pytest.mark.usefixtures("users")
def test_change_of_user_makes_the_browser_ask_for_a_password(page):
    page.goto("/topics")
    log_in(page, "ann")

    with page.expect_request("**/login"):
        page.get_by_role("link", name="Change user").click()
    page.get_by_text("certs/admin.toml").wait_for()

    page.goto("/topics")
    assert page.locator("header .user").count() == 0


@pytest.mark.usefixtures("users")
def test_header_of_a_user_fits_a_telephone(page):
    page.set_viewport_size({"width": 400, "height": 800})
    page.goto("/topics")
    log_in(page, "ann")

    assert page.evaluate("document.documentElement.scrollWidth") == 400
