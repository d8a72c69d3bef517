"""An application of ottla.streams reads records that have a schema, and plain JSON."""

import tempfile
from dataclasses import dataclass

from harness import broker

from ottla.client.blocking import Producer
from ottla.streams import Application
from ottla.streams.patient_sink import Record


@dataclass
class Book:
    title: str


if __name__ == "__main__":
    with broker() as ready, tempfile.TemporaryDirectory() as state:
        with Producer(ready["grpc"], value_schema="avro") as producer:
            producer.send_and_wait("books", Book("Amerika"))
            producer.send_and_wait("books", b'{"title": "Emma"}')
        app = Application(broker_address=ready["kafka"], consumer_group="g", auto_offset_reset="earliest", state_dir=state)
        assert app.schema_registry.url
        seen = []
        app.dataframe(app.topic("books")).update(seen.append)
        app.run(count=2, timeout=60)
        assert seen == [{"title": "Amerika"}, {"title": "Emma"}]
    assert "window" in Record.__annotations__
    print("done")
