"""A mistake keeps the form, and the error stands beside its field."""

import pytest

from ottla.client.blocking import Producer

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]


def opened(page, path, summary):
    page.goto(path)
    section = page.locator("details", has_text=summary)
    section.evaluate("(details) => { details.open = true; }")
    return section


def wrong_field(form):
    form.get_by_role("alert").wait_for()
    field = form.locator("[aria-invalid]")
    return field.get_attribute("name"), field.input_value()


def test_rule_with_a_wrong_host_keeps_its_form(page):
    form = opened(page, "/access", "Add a rule")
    form.get_by_label("User", exact=True).fill("ann")
    form.get_by_label("Name", exact=True).fill("orders")
    form.get_by_label("Only from").fill("gateway")

    form.get_by_role("button", name="Add").click()

    assert wrong_field(form) == ("host", "gateway")


def test_quota_with_a_wrong_value_is_corrected_in_place(page):
    form = opened(page, "/quotas", "Set a quota")
    form.get_by_label("Client id").fill("mistaken")
    form.get_by_label("Value").fill("fast")
    page.keyboard.press("Enter")
    assert wrong_field(form) == ("value", "fast")

    form.get_by_label("Value").fill("1MB/s")
    page.keyboard.press("Enter")

    page.get_by_role("status").get_by_text("is now 1,000,000").wait_for()


def test_retention_without_a_unit_keeps_the_form_of_a_topic(page):
    form = opened(page, "/topics", "Create a topic")
    form.get_by_label("Name").fill("kept")
    form.get_by_label("Retention").fill("2")

    page.keyboard.press("Enter")

    assert wrong_field(form) == ("retention", "2")


def test_verdict_is_about_reading_and_repeats_the_question(page):
    page.goto("/access")
    form = page.locator("#test + form")
    form.get_by_label("User").fill("nobody")
    form.get_by_label("Name").fill("orders")

    page.keyboard.press("Enter")

    page.get_by_text("whether nobody may read the topic orders").wait_for()


def test_purpose_is_granted_after_its_rules_were_shown(page):
    form = opened(page, "/access", "Grant rights for a purpose")
    form.get_by_label("For the user").fill("mailer")
    form.get_by_label("To work on the queue").fill("mail")

    form.get_by_role("button", name="Grant").click()
    page.get_by_text("User:mailer may read group mail").wait_for()
    page.get_by_role("button", name="Add 3 rules").click()

    page.get_by_text("Added 3 rules for User:mailer.").wait_for()


def test_list_that_follows_shows_no_outdated_count(page, cluster):
    topic = cluster.topic()
    page.goto(f"/topics/{topic}/records")
    page.get_by_role("button", name="Follow").click()

    with Producer(cluster.grpc) as producer:
        producer.send(topic, b"first")
    page.locator("#rows").get_by_text("first").wait_for()

    assert "0 records" not in page.locator(".facts").inner_text()
