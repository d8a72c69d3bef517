"""Run an application of ottla.streams with state, a window and sinks.

The webhook and both search engines are a stand-in; the sink for PostgreSQL is only constructed.
"""

import json
import tempfile
import time
from datetime import timedelta
from pathlib import Path

from harness import broker, web_server

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.streams import Application
from ottla.streams.patient_sink import Record
from ottla.streams.postgresql import PostgreSQLSink
from ottla.streams.search import ElasticsearchSink, OpenSearchSink
from ottla.streams.webhook import WebhookSink

HOOKED, INDEXED, REJECTED = {}, {}, []


def destination(method, path, headers, body):
    if path == "/hook":
        assert headers["Authorization"] == "key"
        view = json.loads(body)
        if view["number"] == 2:
            return 400, {}
        HOOKED[headers["Idempotency-Key"]] = view["number"]
        return 200, {}
    lines = [json.loads(line) for line in body.splitlines()]
    for action, view in zip(lines[::2], lines[1::2], strict=True):
        INDEXED[action["index"]["_index"], action["index"]["_id"]] = view["number"]
    return 200, {"errors": False, "items": [{"index": {"status": 201}} for _ in lines[::2]]}


def number(view, state):
    state.set("seen", state.get("seen", 0) + 1)
    return view | {"number": state.get("seen")}


def rejected(record, reason):
    assert isinstance(record, Record) and "400" in reason
    assert (record.topic, record.partition, record.offset, record.part) == ("views", 0, 1, 0)
    assert record.timestamp_ms > 0 and record.key == b"/" and record.value["number"] == 2
    REJECTED.append(record.id)


def main(folder, ready, url):
    with Admin(ready["grpc"]) as admin, Producer(ready["grpc"]) as producer:
        admin.create_topics([NewTopic("views", 1, 1)])
        for _ in range(3):
            producer.send("views", b'{"url": "/"}', key=b"/", timestamp_ms=START_MS)
    (folder / "site.toml").write_text(f'kafka_bootstrap_servers = "{ready["kafka"]}"\n')
    app = Application(
        broker_address=None,
        profile=str(folder / "site.toml"),
        consumer_group="site",
        state_dir=folder / "state",
        consumer_extra_config={"client.id": "site"},
        producer_extra_config={"client.id": "site"},
        commit_interval=0.2,
    )
    views = app.dataframe(app.topic("views")).apply(number, stateful=True)
    views.sink(WebhookSink(f"{url}/hook", headers={"Authorization": "key"}, on_refused=rejected))
    views.sink(OpenSearchSink(url, "open", on_refused=rejected, timeout=30))
    views.sink(ElasticsearchSink(url, "elastic", document_id=lambda view: f"n{view['number']}"))
    counts = app.final(views.tumbling_window(timedelta(seconds=1)).count())
    counts.to_topic(app.topic("counts")).update(lambda _: app.stop())
    app.run(timeout=120)
    assert (HOOKED, REJECTED) == ({"views-0-0": 1, "views-0-2": 3}, ["views-0-1"])
    assert INDEXED == {("open", f"views-0-{n}"): n + 1 for n in range(3)} | {("elastic", f"n{n}"): n for n in (1, 2, 3)}
    reading = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
    with Consumer("counts", bootstrap_servers=ready["grpc"], **reading) as consumer:
        assert json.loads(consumer.getone().value)["value"] == 3
    address = url.replace("http://", "postgresql://ann@") + "/shop"
    PostgreSQLSink(address, "orders", on_refused=rejected, application_name="site").close()


START_MS = int(time.time() - 60) * 1000

if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name, broker() as line, web_server(destination) as served:
        main(Path(name), line, served)
    print("done")
