"""The console shows and changes users, rules, quotas, transactions, connectors and brokers."""

from collections.abc import Iterator

import pytest

from ottla.client.blocking import Producer
from ottla.model.errors import ProducerFencedError
from ottla.testing.broker_process import BrokerProcess
from ottla.tools.connect.worker_client import WorkerClient
from tests.tools.connect.fake_worker import FakeWorker
from tests.tools.console.integration.test_console import Browser

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

PAGES = (
    "/",
    "/queues",
    "/access",
    "/quotas",
    "/transactions",
    "/connectors",
    "/brokers",
    "/brokers/0",
)


TRACE = "java.lang.IllegalStateException: the table <orders> is gone\n\tat a.B(C.java:1)"


@pytest.fixture(scope="module")
def worker() -> Iterator[FakeWorker]:
    """Kafka Connect with one connector."""
    with FakeWorker() as worker:
        settings = {"database.password": "geheim", "database.hostname": "db1"}
        WorkerClient(worker.url).create("shop", settings)
        yield worker


@pytest.fixture(scope="module")
def broker(worker: FakeWorker) -> Iterator[BrokerProcess]:
    """A broker with rules, where ann may see one topic and all who do not log in everything."""
    settings = (
        "authorizer.enable=true",
        "super.users=User:ANONYMOUS",
        f"http.console.connect.worker={worker.url}",
    )
    arguments = [part for setting in settings for part in ("--set", setting)]
    environment = {"OTTLA_PROFILE": "/nowhere/admin.toml"}
    with BrokerProcess(arguments=arguments, environment=environment) as process:
        browser = Browser(process.http_url)
        browser.post("/access/users", name="ann", password="secret")
        browser.post("/access/rules", user="ann", operation="read", type="topic", name="diary")
        yield process


@pytest.fixture
def browser(broker: BrokerProcess) -> Browser:
    return Browser(broker.http_url)


def test_user_can_log_in_and_its_password_is_not_shown(
    browser: Browser, broker: BrokerProcess
) -> None:
    assert Browser(broker.http_url, user="ann:secret").get("/topics").status == 200
    assert "secret" not in browser.get("/access").raw


def test_user_is_removed(browser: Browser) -> None:
    browser.post("/access/users", name="bob", password="x")
    assert "bob" in browser.get("/access").text.partition("Users")[2]

    question = browser.get("/access/remove-user?name=bob")
    assert "Removed the user bob." in browser.confirm("/access/remove-user", question).text


def test_rule_that_decides_is_named(browser: Browser) -> None:
    allowed = browser.get("/access?user=ann&operation=read&type=topic&name=diary")
    refused = browser.get("/access?user=ann&operation=write&type=topic&name=diary")

    assert "Allowed: a rule allows it: User:ann may read topic diary." in allowed.text
    assert "Denied: no rule allows it." in refused.text


def test_rule_is_removed_alone(browser: Browser) -> None:
    rule = {"user": "eve", "operation": "all", "type": "group", "name": "g"}
    browser.post("/access/rules", **rule)
    browser.post("/access/rules", **rule, deny="1")

    question = browser.post("/access/rules", **rule, host="*", deny="1", remove="1")
    removed = browser.confirm("/access/rules", question)

    assert "Removed: User:eve may not do anything with group g." in removed.text
    assert "eve no such user; only for a token allow all group g" in removed.text


def test_quota_is_set_and_removed(browser: Browser) -> None:
    quota = {"user": "*", "key": "producer_byte_rate"}

    shown = browser.post("/quotas", **quota, value="1,000,000")
    assert "every other user producer_byte_rate 1,000,000" in shown.text

    assert "There are no quotas." in browser.confirm("/quotas", shown).text


def test_open_transaction_is_aborted(browser: Browser, broker: BrokerProcess) -> None:
    assert "No transaction is open." in browser.get("/transactions").text
    producer = Producer(broker.grpc_address, transactional_id="till <1>")
    producer.start()
    producer.begin_transaction()
    producer.send("sales", b"x").result()

    shown = browser.get("/transactions")
    assert "till <1> Ongoing" in shown.text
    assert "till &lt;1&gt;" in shown.raw

    aborted = browser.confirm("/transactions", shown)
    assert "The transaction of till <1> was aborted." in aborted.text
    assert "No transaction is open." in aborted.text
    with pytest.raises(ProducerFencedError):
        producer.stop()


def test_failed_task_has_its_reason_and_secrets_are_hidden(
    browser: Browser, worker: FakeWorker
) -> None:
    worker.fail("shop", TRACE)
    assert "the table <orders> is gone" in browser.get("/connectors").text

    shown = browser.confirm("/connectors", browser.get("/connectors/shop"), action="restart")
    assert "shop was restarted." in shown.text
    assert ("db1" in shown.text, "geheim" in shown.raw) == (True, False)


def test_connector_is_paused_and_resumed(browser: Browser) -> None:
    paused = browser.confirm("/connectors", browser.get("/connectors/shop"), action="pause")
    assert "connector paused" in paused.text
    assert "connector running" in browser.confirm("/connectors", paused, action="resume").text


def test_setting_of_all_brokers_is_changed_and_taken_back(browser: Browser) -> None:
    setting = {"key": "log.retention.ms", "value": "7d"}

    assert "log.retention.ms set for all brokers" in browser.post("/brokers/all", **setting).text
    back = browser.post("/brokers/all", **setting, reset="1")
    assert "set for all brokers" not in back.text


@pytest.mark.parametrize("path", ["/access", "/quotas", "/connectors", "/brokers", "/brokers/0"])
def test_user_without_the_right_sees_nothing_of_the_cluster(
    broker: BrokerProcess, path: str
) -> None:
    assert Browser(broker.http_url, user="ann:secret").get(path).status >= 400


def test_user_without_the_right_changes_no_connector(broker: BrokerProcess) -> None:
    answer = Browser(broker.http_url, user="ann:secret").confirm(
        "/connectors", Browser(broker.http_url).get("/connectors/shop"), action="pause"
    )

    assert answer.status >= 400
    assert "connector running" in Browser(broker.http_url).get("/connectors/shop").text


@pytest.mark.parametrize("path", PAGES)
def test_page_is_small(browser: Browser, path: str) -> None:
    assert len(browser.get(path).raw) < 100_000
