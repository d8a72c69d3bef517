"""Generates topics as real producers write them, and answers searches with a plain scan.

The scan shares no code with the product's filter. It looks at the Python values from which the
records were encoded, and uses a consumer only to learn which offsets have them.
"""

import json
import re
import time
from itertools import cycle
from random import Random
from typing import NamedTuple

from ottla.client.blocking import Admin, Consumer, Producer
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.ids import TopicPartition
from tests.support.polling import wait_until

HOUR_MS = 3_600_000
NOTES = (
    "Tom & Jerry <b>",
    "https://shop.example/a/b?c=1+2",
    "Größe 😀",
    'it\'s "quoted" & more',
    "C:\\new\\table",
    "$(touch x) `y` !",
    "plain",
)
SKUS = ("a-1", "a-10", "b/2", "ü&3")


def _codes(characters, text, case):
    def escaped(found):
        units = found[0].encode("utf-16-be").hex(" ", 2).split()
        return "".join(f"\\u{case(unit)}" for unit in units)

    return re.sub(characters, escaped, text)


def as_go(value):
    return _codes("[&<>]", json.dumps(value, ensure_ascii=False, separators=(",", ":")), str.lower)


def as_dotnet(value):
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    text = re.sub(r'\\\\|\\"', lambda found: "\\u0022" if found[0] == '\\"' else found[0], text)
    return _codes("[&<>+'`\x80-\U0010ffff]", text, str.upper)


def as_php(value):
    return json.dumps(value, separators=(",", ":")).replace("/", "\\/")


ENCODERS = (as_go, as_dotnet, as_php, json.dumps)


class Stored(NamedTuple):
    partition: int
    offset: int
    timestamp_ms: int
    key: str
    value: dict | str | None
    headers: dict[str, str]
    is_committed: bool


class UntidyTopic:
    """Has late, early and equal timestamps, and committed, aborted and open transactions."""

    def __init__(self, cluster, seed, count, *, is_compacted=False):
        self._draw = draw = Random(seed)
        self._address, self._count = cluster.grpc, count
        self.partitions = draw.randint(2, 4)
        configs = {"cleanup.policy": "compact", "max.compaction.lag.ms": "1000"}
        self.name = cluster.topic(partitions=self.partitions, **(configs if is_compacted else {}))
        self.start_ms = time.time_ns() // 1_000_000 - 10 * HOUR_MS
        self._values = []
        codec = draw.choice([None, "gzip", "zstd"])
        self._open = Producer(self._address, transactional_id=self.name, compression_type=codec)
        self._open.start()
        with Producer(self._address) as plain:
            for outcome in cycle((None, "commit", None, "abort", None)):
                if len(self._values) >= count:
                    break
                self._write_some(plain, outcome)
        if is_compacted:
            self._wait_for_compaction()
        self._open.begin_transaction()
        self._send(self._open, 5, partition=0)
        with Producer(self._address) as plain:
            self._send(plain, 10)
        wait_until(self._has_only_one_open_transaction)
        committed = {(each.partition, each.offset) for each in self._read("read_committed")}
        self.records = [
            self._stored(each, is_committed=(each.partition, each.offset) in committed)
            for each in self._read("read_uncommitted")
        ]

    def close(self):
        self._open.abort_transaction()
        self._open.stop()

    def time_at(self, share):
        """Return the timestamp of a record, so that a range has records at its very ends."""
        times = sorted(each.timestamp_ms for each in self.records)
        return times[int(share * len(times))]

    def scan(self, asked):
        """Return the partition and offset of each record that these parameters select."""
        return sorted((each.partition, each.offset) for each in self.records if _meets(each, asked))

    def _write_some(self, plain, outcome):
        count = self._draw.randint(1, self._count // 8)
        if outcome is None:
            self._send(plain, count)
            return
        self._open.begin_transaction()
        self._send(self._open, count)
        (self._open.commit_transaction if outcome == "commit" else self._open.abort_transaction)()

    def _send(self, producer, count, partition=None):
        draw = self._draw
        backlog_ms = draw.choice([0, 0, -2 * HOUR_MS])
        for _ in range(count):
            number = len(self._values)
            value = {
                "id": number,
                "note": draw.choice(NOTES),
                "price": draw.randrange(4) / 2,
                "items": [{"sku": sku} for sku in draw.sample(SKUS, draw.randrange(3))],
            }
            value = draw.choices([value, f"line: {value['note']}", None], [18, 1, 1])[0]
            self._values.append(value)
            error_ms = draw.choices([0, -draw.randrange(HOUR_MS), HOUR_MS], [17, 2, 1])[0]
            producer.send(
                self.name,
                draw.choice(ENCODERS)(value) if isinstance(value, dict) else value,
                key=f"key-{draw.choice([1, 10, draw.randrange(self._count)])}",
                headers={"n": str(number), **draw.choice([{}, {"via": "web"}, {"via": "app"}])},
                partition=draw.randrange(self.partitions) if partition is None else partition,
                timestamp_ms=self.start_ms + number // 4 * 100 + backlog_ms + error_ms,
            )
            if draw.random() < 20 / self._count:
                producer.flush()
        producer.flush()

    def _wait_for_compaction(self):
        """Wait until a pass has nothing left to remove, so that the scan stays true."""

        def has_each_key_once():
            every, committed = self._read("read_uncommitted"), self._read("read_committed")
            return len(every) == len({(each.partition, each.key) for each in committed})

        wait_until(has_each_key_once, "compaction", timeout_s=120, interval_s=0.5)
        with Admin(self._address) as admin:
            admin.alter_configs(
                {ConfigResource.topic(self.name): [ConfigChange("cleanup.policy", "delete")]}
            )

    def _has_only_one_open_transaction(self):
        """The markers of the others may follow their acknowledgement."""
        every, committed = self._ends("read_uncommitted"), self._ends("read_committed")
        return [each.partition for each in every if every[each] != committed[each]] == [0]

    def _ends(self, level):
        with Consumer(bootstrap_servers=self._address, isolation_level=level) as consumer:
            return consumer.end_offsets(
                TopicPartition(self.name, n) for n in range(self.partitions)
            )

    def _read(self, level):
        ends, records = self._ends(level), []
        options = {"isolation_level": level, "auto_offset_reset": "earliest"}
        with Consumer(self.name, bootstrap_servers=self._address, **options) as consumer:
            while any(consumer.position(each) < end for each, end in ends.items()):
                for some in consumer.getmany(timeout_ms=20).values():
                    records += some
        return records

    def _stored(self, record, *, is_committed):
        headers = {name: value.decode() for name, value in record.headers}
        place = record.partition, record.offset, record.timestamp_ms
        value = self._values[int(headers["n"])]
        return Stored(*place, record.key.decode(), value, headers, is_committed)


def _meets(record, asked):
    begin = str(asked.get("from", "start"))
    parts = [record.key, record.value, record.headers]
    first = 0 if begin == "start" else int(begin)
    return (
        (record.is_committed or "uncommitted" in asked)
        and (record.timestamp_ms if first > 10**12 else record.offset) >= first
        and record.timestamp_ms <= asked.get("until", record.timestamp_ms)
        and record.partition == asked.get("partition", record.partition)
        and record.key == asked.get("key", record.key)
        and ("find" not in asked or has_text(parts, asked["find"], matches_case="case" in asked))
        and ("header" not in asked or has_field(record.headers, asked["header"]))
        and ("field" not in asked or has_field(record.value, asked["field"]))
    )


def has_text(parts, text, *, matches_case=False):
    def texts(value):
        if isinstance(value, dict):
            return [each for pair in value.items() for each in texts(list(pair))]
        if isinstance(value, list):
            return [each for item in value for each in texts(item)]
        return [] if value is None else [str(value)]

    case = str if matches_case else str.lower
    return any(case(text) in case(each) for each in texts(parts))


def has_field(value, condition):
    path, equals, wanted = condition.partition("=")
    found = [value]
    for name in path.split("."):
        if name.isdigit():
            found = [items[int(name)] for items in found if len(items) > int(name)]
        else:
            items = [one for each in found for one in (each if isinstance(each, list) else [each])]
            found = [each[name] for each in items if isinstance(each, dict) and name in each]
    if equals:
        found = [one for each in found for one in (each if isinstance(each, list) else [each])]
    return any(
        not equals or each == (wanted if isinstance(each, str) else float(wanted)) for each in found
    )
