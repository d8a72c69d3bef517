"""The console shows and changes a real cluster, as the user who looks at it."""

import base64
import html
import re
import urllib.error
import urllib.request
from collections.abc import Iterator
from typing import NamedTuple
from urllib.parse import quote, urlencode

import pytest

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.sandbox import OttlaBroker
from tests.cli.integration.test_command_line import Shell
from tests.support.polling import wait_until
from tests.tools.console.browser import hidden_fields

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]


class Answer(NamedTuple):
    status: int
    text: str
    """As people see it, without tags."""
    raw: str


class Browser:
    """Follows redirects and sends forms as a browser does, without running scripts."""

    def __init__(self, base: str, *, user: str = "") -> None:
        self.base = base
        self.headers = {"Origin": base, "Sec-Fetch-Site": "same-origin"}
        if user:
            self.headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()

    def get(self, path: str) -> Answer:
        return self._open(urllib.request.Request(self.base + path, headers=self.headers))

    def post(self, path: str, **fields: str) -> Answer:
        form = urlencode(fields).encode()
        return self._open(urllib.request.Request(self.base + path, form, self.headers))

    def confirm(self, path: str, question: Answer, **typed: str) -> Answer:
        """Click the button of a page that asks for confirmation."""
        return self.post(path, **hidden_fields(question.raw), **typed)

    def _open(self, request: urllib.request.Request) -> Answer:
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                status, raw = response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                status, raw = error.code, error.read().decode()
        text = html.unescape(re.sub(r"\s+", " ", re.sub(r"<[^>]*>", " ", raw)))
        return Answer(status, text, raw)


@pytest.fixture
def browser(ottla_shared_broker: OttlaBroker) -> Browser:
    return Browser(ottla_shared_broker.http)


def test_overview_shows_the_checks_and_the_brokers(browser: Browser) -> None:
    wait_until(lambda: "the checks of ottla doctor" in browser.get("/").text)

    answer = browser.get("/")

    assert answer.status == 200
    assert any(f"0 controller {state}" in answer.text for state in ("serving", "saturated"))


def test_topic_is_created_and_deleted(browser: Browser, ottla_shared_broker: OttlaBroker) -> None:
    question = browser.get("/new-topic?name=made-here&partitions=3&retention=86400000")
    created = browser.confirm("/new-topic", question)
    assert "Created the topic made-here." in created.text
    assert 'value="86400000"' in created.raw

    path = "/topics/made-here/delete"
    refused = browser.confirm(path, browser.get(path), confirm="made")
    assert (refused.status, "type the name made-here." in refused.text) == (400, True)

    deleted = browser.confirm(path, browser.get(path), confirm="made-here")
    assert "Deleted the topic made-here." in deleted.text
    with Admin(ottla_shared_broker.grpc) as admin:
        assert "made-here" not in admin.list_topics()


def test_setting_is_changed_and_taken_back(browser: Browser, ottla_topic: str) -> None:
    changed = browser.post(f"/topics/{ottla_topic}", key="retention.ms", value="5000")
    assert "retention.ms set here" in changed.text

    back = browser.post(f"/topics/{ottla_topic}", key="retention.ms", value="5000", reset="1")
    assert "set here" not in back.text


def test_invalid_setting_is_refused_in_a_sentence(browser: Browser, ottla_topic: str) -> None:
    answer = browser.post(f"/topics/{ottla_topic}", key="retention.ms", value="soon")

    assert answer.status == 400
    assert "retention.ms" in answer.text


def test_record_that_is_written_is_shown_as_text(browser: Browser, ottla_topic: str) -> None:
    written = browser.post(f"/topics/{ottla_topic}/records", key="k", value="<b>größer</b>")

    assert f"Produced to {ottla_topic}, partition 0, offset 0." in written.text
    assert "&lt;b&gt;größer&lt;/b&gt;" in written.raw


@pytest.fixture
def numbers(ottla_shared_broker: OttlaBroker) -> str:
    """A topic with two partitions and 6,000 records, number 77 of which is special."""
    topic = ottla_shared_broker.topic(partitions=2, retention_ms="-1")  # its timestamps are old
    with Producer(ottla_shared_broker.grpc) as producer:
        for number in range(6_000):
            value = "needle & co" if number == 77 else f"number {number}"
            producer.send(topic, value.encode(), partition=number % 2, timestamp_ms=number)
        producer.flush()
    return topic


def shown(answer: Answer) -> list[int]:
    return [int(number) for number in re.findall(r"number (\d+)", answer.text)]


def next_page(browser: Browser, answer: Answer) -> Answer:
    found = re.search(r'rel="next" href="([^"]*)"', answer.raw)
    assert found is not None, answer.text
    return browser.get(html.unescape(found[1]))


def test_newest_records_come_first_and_each_once(browser: Browser, numbers: str) -> None:
    first = browser.get(f"/topics/{numbers}/records")
    second = next_page(browser, first)

    assert shown(first) + shown(second) == list(range(5_999, 5_899, -1))


def test_record_is_found_by_a_part_of_it(browser: Browser, numbers: str) -> None:
    answer = browser.get(f"/topics/{numbers}/records?find={quote('needle &')}")
    while (
        "needle & co"
        not in answer.text.partition("aborted transactions")[2].partition("In a terminal")[0]
    ):
        answer = next_page(browser, answer)

    assert "1:38" in answer.text


def test_records_are_read_from_an_offset_on(browser: Browser, numbers: str) -> None:
    first = browser.get(f"/topics/{numbers}/records?from=2990&partition=0")

    assert shown(first) == list(range(5_980, 6_000, 2))


def test_offset_that_is_not_there_is_an_error(browser: Browser, numbers: str) -> None:
    answer = browser.get(f"/topics/{numbers}/records/0/99999")

    assert (answer.status, "There is no record at offset 99999" in answer.text) == (404, True)


def test_group_is_shown_with_what_it_has_left(
    browser: Browser, ottla_shared_broker: OttlaBroker, ottla_topic: str
) -> None:
    with Producer(ottla_shared_broker.grpc) as producer:
        for _ in range(10):
            producer.send(ottla_topic, b"x")
    group = f"bill/{ottla_topic}"
    options = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False}
    with Consumer(ottla_topic, bootstrap_servers=ottla_shared_broker.grpc, **options) as consumer:
        next(consumer)
        consumer.commit({(ottla_topic, 0): 4})

        answer = browser.get(f"/groups/{quote(group, safe='')}")

    assert "records behind 6" in answer.text
    assert f"{ottla_topic} 0 4 10 6" in answer.text


def test_topic_that_does_not_exist_is_an_error(browser: Browser) -> None:
    answer = browser.get("/topics/nowhere")

    assert (answer.status, "There is no topic 'nowhere'" in answer.text) == (404, True)


def test_page_of_another_site_changes_nothing(browser: Browser) -> None:
    browser.headers["Origin"] = "http://evil.example"

    assert browser.post("/new-topic", name="evil").status == 403
    assert browser.get("/topics/evil").status == 404


@pytest.fixture(scope="module")
def closed() -> Iterator[BrokerProcess]:
    """A broker with rules, where ann may see one of two topics."""
    settings = ("authorizer.enable=true", "super.users=User:ANONYMOUS")
    arguments = [part for setting in settings for part in ("--set", setting)]
    # The profile of the user that starts a broker must not let in those who look at its console.
    environment = {"OTTLA_PROFILE": "/nowhere/admin.toml"}
    with BrokerProcess(arguments=arguments, environment=environment) as broker:
        shell = Shell(broker)
        shell.output("topic", "create", "diary")
        shell.output("topic", "create", "payroll")
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("OTTLA_NEW_PASSWORD", "secret")
            shell.output("user", "add", "ann")
        shell.output("acl", "add", "ann", "read", "--topic", "diary")
        yield broker


def test_user_sees_what_it_may_see(closed: BrokerProcess) -> None:
    answer = Browser(f"http://{closed.ready_line['http']}", user="ann:secret").get("/topics")

    assert ("diary" in answer.text, "payroll" in answer.text) == (True, False)


def test_wrong_password_is_refused(closed: BrokerProcess) -> None:
    answer = Browser(f"http://{closed.ready_line['http']}", user="ann:wrong").get("/topics")

    assert (answer.status, "diary" in answer.text) == (401, False)


def test_login_asks_for_a_user(closed: BrokerProcess) -> None:
    assert Browser(f"http://{closed.ready_line['http']}").get("/login").status == 401
