"""Runs stream applications in the test's process, against a real broker."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from prometheus_client import REGISTRY

from ottla.client import NewTopic
from ottla.client.blocking import Admin, Consumer, Producer
from ottla.streams import Application
from tests.support.polling import wait_until

OLD_MS = (int(time.time()) // 60 - 60) * 60_000
PATIENCE_S = 90


class Site:
    """A broker, and applications of one group that run in this process."""

    def __init__(self, broker, state):
        self.broker, self.state = broker, state
        self.group = f"site-{state.name[-20:]}"

    def application(self, **settings):
        return Application(
            self.broker.kafka,
            consumer_group=self.group,
            state_dir=self.state,
            loglevel="WARNING",
            **settings,
        )

    def create(self, **partitions):
        with Admin(self.broker.grpc) as admin:
            admin.create_topics([NewTopic(name, partitions=n) for name, n in partitions.items()])

    def send(self, topic, *records):
        """Each record has a key, a value, and an offset from OLD_MS or None."""
        with Producer(self.broker.grpc) as producer:
            for key, value, offset_ms in records:
                at_ms = None if offset_ms is None else OLD_MS + offset_ms
                producer.send(topic, value, key=key, timestamp_ms=at_ms)

    def set_aside(self, kind):
        options = {"bootstrap_servers": self.broker.grpc, "auto_offset_reset": "earliest"}
        with Consumer(f"{kind}__{self.group}", **options) as consumer:
            batches = consumer.getmany(timeout_ms=10_000).values()
        return [json.loads(record.value) for batch in batches for record in batch]

    def counted(self, kind, step):
        labels = {"application": self.group, "step": step}
        return REGISTRY.get_sample_value(f"ottla_streams_{kind}_records_total", labels)


def run_beside(app, steps):
    """Run an application until a function has returned in another thread."""
    with ThreadPoolExecutor(1) as pool:
        done = pool.submit(steps)
        done.add_done_callback(lambda _: app.stop())
        app.run()
        done.result()


def soon(condition):
    wait_until(condition, timeout_s=PATIENCE_S, interval_s=0.2)


def files_with(text, *directories):
    """Search again if a file has come or gone meanwhile, since the value may have moved."""

    def files():
        return {path for directory in directories for path in directory.rglob("*")}

    while True:
        with suppress(FileNotFoundError):
            listed = files()
            found = [
                each for each in listed if each.is_file() and text.encode() in each.read_bytes()
            ]
            if files() == listed:
                return found
