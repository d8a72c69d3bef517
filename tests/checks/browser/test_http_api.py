"""In Chromium, an allowed site writes and its EventSource resumes; another site can do nothing."""

import json
import threading
import urllib.request
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from ottla.client.blocking import Admin, Producer
from ottla.testing.broker_process import BrokerProcess

pytestmark = [pytest.mark.browser, pytest.mark.timeout(180)]

WRITE = """url => fetch(url, {
    method: "POST", headers: {"content-type": "application/json"}, body: '"from the page"',
}).then(response => response.status)"""
LISTEN = """url => new Promise(resolve => {
    window.values = [];
    const events = new EventSource(url);
    events.addEventListener("subscribed", () => resolve());
    events.onmessage = event => {
        const record = JSON.parse(event.data);
        values.push(record.value ?? record.value_text);
    };
})"""
TRY_EVERYTHING = """async topic => {
    const ended = (source, ...names) => new Promise(resolve => names.forEach(
        name => source.addEventListener(name, () => resolve(name))));
    await Promise.allSettled([
        fetch(`${topic}/records`, {method: "POST", mode: "no-cors", body: "text"}),
        fetch(`${topic}/records`, {method: "POST", mode: "no-cors", body: new Blob(["1"])}),
        fetch(`${topic}/records?group=g&wait_ms=0`, {mode: "no-cors"}),
        ended(Object.assign(new Image(), {src: `${topic}/records?group=g&wait_ms=0`}), "error"),
    ]);
    return await ended(new EventSource(`${topic}/events?group=g`), "open", "error");
}"""


class EmptyPage(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        """Print nothing."""


@contextmanager
def site():
    with ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


@pytest.fixture
def allowed():
    with site() as origin:
        yield origin


@pytest.fixture
def broker(tmp_path, allowed):
    arguments = ["--set", f"http.api.allowed.origins={allowed}"]
    with BrokerProcess(data_directory=tmp_path, arguments=arguments) as process:
        with Producer(process.grpc_address) as producer:
            producer.send("web", b'"old"', key=b"k")
        yield process


@pytest.fixture
def tab(chromium):
    with chromium.new_context() as context:
        yield context.new_page()


def test_event_source_resumes_by_itself_after_the_broker_was_killed(tab, broker, allowed):
    topic = f"{broker.http_url}/v1/topics/web"
    tab.goto(allowed)
    tab.evaluate(LISTEN, f"{topic}/events?start=latest")
    assert tab.evaluate(WRITE, f"{topic}/records?key=k") == 200
    tab.wait_for_function("values.length == 1")

    broker.kill()
    broker.start()
    with Producer(broker.grpc_address) as producer:
        producer.send("web", b"two\n\ndata: lines", key=b"k")

    tab.wait_for_function("values.length >= 2")
    assert tab.evaluate("values") == ["from the page", "two\n\ndata: lines"]


def test_another_site_writes_nothing_reads_nothing_and_joins_no_group(tab, broker):
    topic = f"{broker.http_url}/v1/topics/web"
    with site() as other:
        tab.goto(other)
        assert tab.evaluate(TRY_EVERYTHING, topic) == "error"

    with (
        urllib.request.urlopen(f"{topic}/records") as response,
        Admin(broker.grpc_address) as admin,
    ):
        assert [record["value"] for record in json.load(response)["records"]] == ["old"]
        assert not admin.list_groups()
