"""Sinks lose nothing while their destination is away, and repeat no more than they must."""

import json
import subprocess
import sys
import threading
import time
from email.utils import formatdate
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from itertools import count, repeat
from pathlib import Path

import pytest

pytestmark = pytest.mark.streams
pytest.importorskip("quixstreams")
confluent_kafka = pytest.importorskip("confluent_kafka")

from quixstreams.sinks import SinkBackpressureError  # noqa: E402

from ottla.streams.retrying_sink import (  # noqa: E402
    SINK_FLUSH_TIMEOUT_MS,
    RejectedError,
    RetryingSink,
    SinkUnavailableError,
)
from ottla.streams.search import ElasticsearchSink, OpenSearchSink  # noqa: E402
from ottla.streams.webhook import WebhookSink  # noqa: E402
from ottla.streams.windows import closing_window  # noqa: E402


def add(sink, *offsets, partition=0, timestamp=1, value=None):
    for offset in offsets:
        sink.add(
            {"n": offset} if value is None else value, None, timestamp, [], "t", partition, offset
        )


class Clock:
    def __init__(self):
        self.now_s = 0.0

    def __call__(self):
        return self.now_s


class Sink(RetryingSink):
    """Sends into a list; ``room`` says how many more it takes before it is away."""

    def __init__(self, room=1_000_000, seconds_each=0.0, **options):
        self.clock = Clock()
        super().__init__("the test", clock=self.clock, **options)
        self.got, self.room, self.seconds_each = [], room, seconds_each

    def send(self, records):
        for record in records:
            if not self.room:
                raise SinkUnavailableError("no room")
            self.room -= 1
            self.clock.now_s += self.seconds_each
            self.got.append(record.id)
            yield record


def pause_of(sink):
    with pytest.raises(SinkBackpressureError) as error:
        sink.flush()
    return error.value.retry_after


def test_what_arrived_before_a_failure_is_not_sent_again():
    sink = Sink(room=2)
    add(sink, 0, 1, 2, 3)
    pause_of(sink)
    sink.room = 10
    add(sink, 0, 1, 2, 3, 4)
    sink.flush()
    assert sink.got == ["t-0-0", "t-0-1", "t-0-2", "t-0-3", "t-0-4"]


def test_what_is_read_again_because_another_sink_failed_is_not_sent_again():
    sink = Sink()
    add(sink, 5, 6, 7)
    sink.flush()
    add(sink, 5)
    sink.flush()
    add(sink, 6, 7, 8)
    sink.flush()
    assert sink.got == ["t-0-5", "t-0-6", "t-0-7", "t-0-8"]


def test_paused_sink_sends_only_what_is_read_again():
    sink = Sink()
    add(sink, 5, 6)
    sink.on_paused()
    add(sink, 5)
    sink.flush()
    assert sink.got == ["t-0-5"]


def test_a_topic_that_was_created_anew_is_sent_from_its_beginning():
    sink = Sink()
    add(sink, 0, timestamp=1)
    sink.flush()
    add(sink, 0, timestamp=2)
    sink.flush()
    assert sink.got == ["t-0-0", "t-0-0"]


def test_values_made_of_one_record_have_different_ids():
    sink = Sink()
    add(sink, 3, 3, 4)
    sink.flush()
    assert sink.got == ["t-0-3", "t-0-3-1", "t-0-4"]


def test_pauses_double_up_to_a_minute_and_begin_anew_after_a_success():
    sink = Sink(room=0)
    pauses = []
    for _ in range(8):
        add(sink, 0)
        pauses.append(pause_of(sink))
    assert pauses == [1, 2, 4, 8, 16, 32, 60, 60]
    sink.room = 1
    add(sink, 0)
    sink.flush()
    add(sink, 1)
    assert pause_of(sink) == 1


def test_a_destination_that_is_away_for_more_than_a_day_ends_the_application():
    sink = Sink(room=0)
    add(sink, 0)
    pause_of(sink)
    sink.clock.now_s += 25 * 3600
    add(sink, 0)
    with pytest.raises(SinkUnavailableError):
        sink.flush()


def test_a_flush_that_takes_long_goes_on_after_the_next_poll():
    sink = Sink(seconds_each=SINK_FLUSH_TIMEOUT_MS / 2000)
    add(sink, *range(5))
    assert pause_of(sink) == 0
    assert len(sink.got) == 3
    add(sink, *range(5))
    sink.flush()
    assert len(sink.got) == 5


class Service:
    """An HTTP server; ``answer(path, body)`` returns a status and a JSON value."""

    def __init__(self, answer, headers=()):
        self.requests = requests = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"]))
                requests.append((self.path, dict(self.headers), body))
                status, told = answer(self.path, body)
                text = json.dumps(told).encode()
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("X-Elastic-Product", "Elasticsearch")
                self.send_header("Content-Length", str(len(text)))
                for header in headers:
                    self.send_header(*header)
                self.end_headers()
                self.wfile.write(text)

            do_PUT = do_POST  # noqa: N815

            def log_message(self, *args):
                pass

        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._server.server_port}"

    def __enter__(self):
        threading.Thread(target=self._server.serve_forever, args=(0.01,)).start()
        return self

    def __exit__(self, *error):
        self._server.shutdown()
        self._server.server_close()


def test_a_webhook_gets_each_value_as_json_with_a_key_against_repeats():
    with Service(lambda path, body: (200, {})) as service:
        sink = WebhookSink(f"{service.url}/alerts", headers={"Authorization": "Bearer x"})
        add(sink, 1, 2)
        sink.flush()
    assert [(path, json.loads(body)) for path, _, body in service.requests] == [
        ("/alerts", {"n": 1}),
        ("/alerts", {"n": 2}),
    ]
    assert service.requests[1][1]["Idempotency-Key"] == "t-0-2"
    assert service.requests[1][1]["Authorization"] == "Bearer x"


@pytest.mark.parametrize("status", [408, 429, 500, 503])
def test_a_webhook_that_is_busy_gets_the_record_later(status):
    answers = iter([status, 200])
    with Service(lambda path, body: (next(answers), {})) as service:
        sink = WebhookSink(service.url)
        add(sink, 1)
        assert pause_of(sink) == 1
        add(sink, 1)
        sink.flush()
    assert len(service.requests) == 2


def test_a_webhook_that_does_not_listen_is_away_and_its_path_is_not_logged(caplog):
    with Service(lambda path, body: (200, {})) as service:
        pass
    sink = WebhookSink(f"{service.url}/secret")
    add(sink, 1)
    assert pause_of(sink) == 1
    assert "the webhook at 127.0.0.1 is unavailable" in caplog.text
    assert "secret" not in caplog.text


@pytest.mark.parametrize("status", [302, 400, 401, 404])
def test_a_record_that_a_webhook_refuses_ends_the_application_or_goes_elsewhere(status):
    with Service(lambda path, body: (status, {})) as service:
        sink = WebhookSink(service.url)
        add(sink, 1)
        with pytest.raises(
            RejectedError, match=rf"record t-0-1: it responded with {status} .*on_refused"
        ):
            sink.flush()
        refused = []
        sink = WebhookSink(service.url, on_refused=lambda record, reason: refused.append(record.id))
        add(sink, 1, 2)
        sink.flush()
    assert refused == ["t-0-1", "t-0-2"]


def index(documents, statuses):
    """Answer a bulk request as the search engines do: one status a document."""

    def answer(path, body):
        if (whole := next(statuses)) != 200:
            return whole, {"error": "busy"}
        if b"huge" in body:
            return 413, {}
        lines, items = map(json.loads, body.splitlines()), []
        for action in lines:
            if about := action.get("delete"):
                was = documents.pop((about["_index"], about["_id"]), None)
                items.append({"delete": {**about, "status": 404 if was is None else 200}})
                continue
            source = next(lines)
            told = {"_id": action["index"]["_id"], "status": source.get("status", 201)}
            if told["status"] == 201:
                documents[action["index"]["_index"], told["_id"]] = source
            else:
                told["error"] = {"type": "mapper_parsing_exception"}
            items.append({"index": told})
        return 200, {"items": items, "errors": True}

    return answer


sinks = pytest.mark.parametrize("kind", [OpenSearchSink, ElasticsearchSink])


@sinks
def test_a_record_that_is_read_twice_is_one_document(kind):
    documents = {}
    with Service(index(documents, iter([200, 200]))) as service:
        for _ in range(2):  # the second is the successor of a killed application
            sink = kind(service.url, "logs")
            add(sink, 1, 2)
            sink.flush()
    assert documents == {("logs", "t-0-1"): {"n": 1}, ("logs", "t-0-2"): {"n": 2}}


@sinks
def test_a_value_can_have_an_id_of_its_own(kind):
    documents = {}
    with Service(index(documents, iter([200]))) as service:
        sink = kind(service.url, "logs", document_id=lambda value: value["request"])
        add(sink, 1, 2, value={"request": "a"})
        sink.flush()
    assert documents == {("logs", "a"): {"request": "a"}}


@sinks
@pytest.mark.parametrize("status", [429, 503])
def test_a_search_engine_that_is_busy_gets_the_documents_later(kind, status):
    documents = {}
    with Service(index(documents, iter([status, 200]))) as service:
        sink = kind(service.url, "logs")
        add(sink, 1)
        assert pause_of(sink) == 1
        add(sink, 1)
        sink.flush()
    assert len(documents) == 1


@sinks
def test_a_search_engine_that_does_not_listen_is_away(kind):
    with Service(index({}, count())) as service:
        pass
    sink = kind(service.url, "logs")
    add(sink, 1)
    assert pause_of(sink) == 1


@sinks
def test_only_the_document_that_is_refused_stops_the_sink_or_goes_elsewhere(kind):
    documents, refused = {}, []
    with Service(index(documents, iter([200, 200]))) as service:
        sink = kind(service.url, "logs", on_refused=lambda record, reason: refused.append(reason))
        add(sink, 1, 3)
        add(sink, 4, value={"status": 400})
        sink.flush()
        assert len(documents) == 2
        assert "mapper_parsing_exception" in refused[0]
        strict = kind(service.url, "logs")
        add(strict, 4, value={"status": 400})
        with pytest.raises(RejectedError, match=r"record t-0-4: .*mapper_parsing_exception"):
            strict.flush()


def deliver(sink, *records):
    for offset, (key, value) in enumerate(records):
        sink.add(value, key, 1, [], "t", 0, offset)
    sink.flush()


@sinks
@pytest.mark.parametrize(
    "value",
    [
        '{}\n{"delete": {"_index": "logs", "_id": "t-0-0"}}',
        7,
        [{}],
        None,
        {"a": object()},
        {"huge": 1},
    ],
    ids=["text", "number", "list", "deletion", "object", "too large"],
)
def test_a_value_that_is_not_a_document_is_refused_alone(kind, value):
    documents, refused = {}, []
    with Service(index(documents, repeat(200))) as service:
        sink = kind(service.url, "logs", on_refused=lambda record, _: refused.append(record.offset))
        deliver(sink, (None, {"n": 0}), (None, value), (None, {"n": 2}))
    assert (sorted(documents), refused) == ([("logs", "t-0-0"), ("logs", "t-0-2")], [1])


@sinks
def test_the_fields_of_a_value_cannot_choose_action_or_index(kind):
    documents, value = {}, {"_op_type": "delete", "_index": "other", "_id": "7", "a": "b\nc"}
    with Service(index(documents, repeat(200))) as service:
        deliver(kind(service.url, "logs"), (None, value))
    assert documents == {("logs", "t-0-0"): value}


@sinks
@pytest.mark.parametrize("naming", [{"by_key": True}, {"document_id": lambda row: row["id"]}])
def test_a_record_without_a_value_deletes_its_document_also_twice(kind, naming):
    documents, one, two = {}, b'{"id":1}', b'{"id":2}'
    with Service(index(documents, repeat(200))) as service:
        sink = kind(service.url, "logs", **naming)
        deliver(sink, (one, {"id": 1}), (two, {"id": 2}), (one, None), (one, None))
    assert list(documents.values()) == [{"id": 2}]


@sinks
@pytest.mark.parametrize("value", [{}, {"id": ""}, {"id": None}, {"id": "x" * 513}])
def test_a_value_without_a_usable_id_is_refused(kind, value):
    with Service(index({}, repeat(200))) as service, pytest.raises(RejectedError):
        deliver(kind(service.url, "logs", document_id=lambda row: row["id"]), (None, value))


@pytest.mark.parametrize(
    ("header", "pause_s"),
    [
        (lambda: "120", 120),
        (lambda: formatdate(time.time() + 300, usegmt=True), 300),
        (lambda: "9" * 400, 3600),
        (lambda: "soon", 1),
    ],
)
def test_a_webhook_gets_the_pause_that_it_asks_for_up_to_an_hour(header, pause_s):
    with Service(lambda path, body: (429, {}), [("Retry-After", header())]) as service:
        sink = WebhookSink(service.url)
        add(sink, 1)
        assert pause_of(sink) == pytest.approx(pause_s, rel=0.1)


@pytest.mark.parametrize("value", [b"bytes", float("nan"), "\ud800"], ids=ascii)
def test_a_value_that_is_not_json_is_refused_by_the_webhook_sink(value):
    with Service(lambda path, body: (200, {})) as service, pytest.raises(RejectedError):
        deliver(WebhookSink(service.url), (None, value))


def test_the_path_of_a_webhook_is_not_in_the_log_of_its_client(caplog):
    caplog.set_level("INFO")
    with Service(lambda path, body: (200, {})) as service:
        deliver(WebhookSink(f"{service.url}/secret"), (None, {}))
    assert "secret" not in caplog.text


def test_results_of_windows_are_told_apart_by_window_also_after_a_failure():
    sink = Sink(room=1)

    def close(*windows):
        for window in windows:
            token = closing_window.set(window)
            add(sink, 0)
            closing_window.reset(token)

    close("a", "b")
    pause_of(sink)
    sink.room = 10
    close("a", "b")
    sink.flush()
    close("c", "c")
    sink.flush()
    assert sink.got == ["t-0-a", "t-0-b", "t-0-c", "t-0-c-1"]


@pytest.mark.timeout(120)
def test_an_application_goes_on_once_its_webhook_is_there_again(ottla_broker, tmp_path):
    producer = confluent_kafka.Producer({"bootstrap.servers": ottla_broker.kafka})
    for number in range(50):
        producer.produce("calls", json.dumps(number), partition=0)
    assert producer.flush(30) == 0
    attempts, came, done = count(), [], threading.Event()

    def answer(path, body):
        if next(attempts) in (10, 11, 30):
            return 503, {}
        came.append(json.loads(body))
        if len(came) == 50:
            done.set()
        return 200, {}

    program = Path(__file__).with_name("programs.py")
    with Service(answer) as service:
        command = [sys.executable, program, "calling", ottla_broker.kafka, tmp_path, service.url]
        with subprocess.Popen(command) as application:
            done.wait(60)
            application.terminate()
    assert came == list(range(50))


@pytest.mark.timeout(120)
def test_each_window_reaches_a_webhook_that_was_away_under_one_id_of_its_own(
    ottla_broker, tmp_path
):
    producer = confluent_kafka.Producer({"bootstrap.servers": ottla_broker.kafka})
    start_ms = (int(time.time()) - 60) * 1000
    for key, second in (("ann", 0), ("bea", 0), ("cid", 0), ("ann", 5)):
        producer.produce("calls", b"{}", key, partition=0, timestamp=start_ms + second * 1000)
    assert producer.flush(30) == 0
    statuses, done = [200, 200, 503, 200, 200], threading.Event()

    def answer(path, body):
        if len(statuses) == 1:
            done.set()
        return statuses.pop(0), {}

    program = Path(__file__).with_name("programs.py")
    with Service(answer) as service:
        arguments = ["windows_calling", ottla_broker.kafka, tmp_path, service.url]
        with subprocess.Popen([sys.executable, program, *arguments]) as application:
            done.wait(60)
            application.terminate()
    ids = [headers["Idempotency-Key"] for _, headers, _ in service.requests]
    assert (len(ids), len(set(ids)), ids[2]) == (5, 4, ids[3])
