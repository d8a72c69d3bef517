"""In a browser, a form acts once and on what was shown, and a refresh does not get in the way."""

import pytest

from ottla.client.blocking import Admin, Producer

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def posts_of(page):
    """Return a list that grows by the address of each form that the page sends."""
    posts = []
    page.on("request", lambda request: request.method == "POST" and posts.append(request.url))
    return posts


def test_double_click_produces_one_record(page, cluster):
    topic = cluster.topic()
    page.goto(f"/topics/{topic}/records")
    page.locator("[name=value]").fill("x")

    # The second click comes when the first request is on its way.
    page.get_by_role("button", name="Produce").evaluate(
        "button => { button.click(); setTimeout(() => button.click(), 10); }"
    )
    page.get_by_text(f"Produced to {topic}, partition 0, offset 0.").wait_for()

    with Producer(cluster.grpc) as producer:
        assert producer.send_and_wait(topic, b"next").offset == 1


def test_produce_to_a_deleted_topic_fails(page, cluster):
    topic = cluster.topic()
    page.goto(f"/topics/{topic}/records")
    with Admin(cluster.grpc) as admin:
        admin.delete_topics([topic])
        page.get_by_role("button", name="Produce").click()
        page.get_by_role("alert").get_by_text(topic).wait_for()

        assert topic not in admin.list_topics()


def test_empty_asks_again_for_a_recreated_topic_and_back_sends_nothing(page, cluster):
    def fill(topic):
        with Producer(cluster.grpc) as producer:
            producer.send_and_wait(topic, b"x")
        return topic

    topic, posts = fill(cluster.topic()), posts_of(page)
    page.goto(f"/topics/{topic}/empty")
    with Admin(cluster.grpc) as admin:
        admin.delete_topics([topic])
    fill(cluster.topic(topic))

    for outcome in ("Nothing was done", f"The records of {topic} were deleted."):
        page.get_by_label("name to confirm").fill(topic)
        page.keyboard.press("Enter")
        page.get_by_text(outcome).wait_for()
    page.go_back()
    page.reload()

    page.get_by_text(f"{topic} has no records").wait_for()
    assert len(posts) == 3  # The second question was requested again, to be shown.


def test_reload_of_an_error_sends_no_form_and_a_message_appears_once(page, cluster):
    topic, posts = cluster.topic(), posts_of(page)
    page.goto(f"/topics/{topic}")

    for value, outcome in (("much", "'much'"), ("5000", "is now 5000")):
        page.get_by_label("max.message.bytes", exact=True).fill(value)
        page.keyboard.press("Enter")
        page.get_by_text(outcome).wait_for()
        page.reload()
        assert page.get_by_text(outcome).count() == 0

    assert len(posts) == 2


def test_row_holds_still_under_the_pointer_until_it_leaves(page, cluster):
    cluster.topic("still-b")
    page.goto("/topics?find=still-")
    page.get_by_role("link", name="still-b").hover()

    cluster.topic("still-a")
    page.get_by_text("paused while the pointer is on a row").wait_for()
    assert page.locator("td.name").all_inner_texts() == ["still-b"]

    page.mouse.move(0, 0)
    page.get_by_role("link", name="still-a").wait_for()


def test_row_under_the_pointer_is_updated_in_place(page, cluster):
    topic = cluster.topic()
    page.goto(f"/topics?find={topic}")
    page.get_by_role("link", name=topic).hover()

    with Producer(cluster.grpc) as producer:
        for _ in range(7):
            producer.send(topic, b"x")

    page.get_by_role("cell", name="7", exact=True).wait_for()


def test_overview_says_that_a_selection_pauses_it(page):
    page.goto("/")
    page.get_by_role("heading", name="Recent changes").select_text()

    page.get_by_text("Updates are paused while text is selected.").wait_for()
    page.get_by_role("heading", name="Overview").click()
    page.locator("#stale").wait_for(state="hidden")


def test_refresh_keeps_text_that_was_typed_into_a_field_that_lost_the_focus(page):
    page.goto("/brokers")
    page.locator("#live").evaluate("part => part.append(document.createElement('input'))")
    page.locator("#live input").fill("typed")
    page.locator("#live input").blur()

    page.get_by_text("Updates are paused while a form is being filled in.").wait_for()
    assert page.locator("#live input").input_value() == "typed"
