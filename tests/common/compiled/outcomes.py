"""What each compiled function makes of the input of a seed: a result, or one of Ottla's errors."""

from collections.abc import Iterator
from hashlib import sha256
from itertools import repeat
from random import Random

import msgspec

from ottla.broker.grpc.record_messages import published_records, received_records
from ottla.broker.http.api import decoding, encoding
from ottla.cli.records.json_output import json_writer
from ottla.client.consumer.raw_records import raw_records
from ottla.common.record import editing, keys
from ottla.common.record.builder import BatchBuilder, encode_fields
from ottla.common.record.key_hash import murmur2
from ottla.common.record.packed import Packer
from ottla.common.record.positions import Positions
from ottla.common.record.reader import iterate_records, picking_records, reader_of
from ottla.model.errors import OttlaError
from ottla.storage.keys.entries import scan_batch
from tests.common.compiled import batches
from tests.common.compiled.batches import INT32_MAX, INT64_MAX, number
from tests.common.wire.mutations import mutated


def decoded(batch, _):
    return list(iterate_records(batch))


def consumed(batch, random):
    return json_writer(raw_records(batch, "topic", 0, number(random, 0, INT64_MAX)), {})


def polled(batch, random):
    records = zip(repeat(0), iterate_records(batch))
    form = random.choice(["auto", "text"])
    return msgspec.json.encode(list(encoding.received_records(records, form, None)))


def picked(batch, random):
    offsets = sorted(batch.header.base_offset + number(random, 0, INT32_MAX) for _ in range(3))
    steps = picking_records(batch.header, offsets, bytes(batch.records))
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value


def scanned(batch, _):
    records = bytes(batch.records)
    return keys.scan_keys(batch.header, records), list(scan_batch(batch.header, records))


def hinted(batch, _):
    return keys.records_with_hints(batch.header, bytes(batch.records), range(0, 2**16, 2))


def edited(batch, random):
    records = bytes(batch.records)
    ends = keys.record_ends(batch.header, records)
    parts = list(zip([0, *ends], ends, strict=False))
    return (
        editing.timestamp_deltas(records, parts),
        editing.copy_records(records, parts, later_by_ms=number(random, -INT64_MAX, INT64_MAX)),
        [editing.with_value(records, start, None) for start, _ in parts],
    )


def positioned(batch, _):
    positions = Positions()
    positions.add(reader_of(batch), leader_epoch=INT32_MAX, content_at=2**40)
    return list(positions.rows)


def subscribed(batch, random):
    packer = Packer(0, INT64_MAX, 2**20)
    packer.add_step(reader_of(batch), 2**20)
    packed = packer.packed()
    part = packed.part(random.randint(0, len(packed)), len(packed))
    numbers = number(random, 0, INT32_MAX), number(random, 0, INT32_MAX)
    return list(packed), part.size_bytes(), received_records(part, *numbers, repeat("id"))


def built(_, random):
    builder = BatchBuilder(size_bytes_max=random.choice([100, 2**20]))
    for _ in range(3):
        key, value = batches.content(random), batches.content(random)
        timestamp_ms, headers = number(random, -2, INT64_MAX + 1), batches.headers(random)
        builder.try_append(key=key, value=value, headers=headers, timestamp_ms=timestamp_ms)
    return builder.build(), encode_fields(key, value, headers)


def published(_, random):
    return published_records([(number(random, 0, INT32_MAX), number(random, -1, INT64_MAX))])


def posted(_, random):
    body = b'{"records": [{"key": "k", "value": [1], "headers": [{"name": "h"}], ' + (
        b'"offset": 1, "timestamp_ms": %d}]}' % number(random, -INT64_MAX - 2, INT64_MAX + 1)
    )
    records = decoding.batch_records(random.choice([body, mutated(body, random)]))
    return [(it.key, it.value, it.headers, it.timestamp_ms) for it in records]


def hashed(batch, random):
    return murmur2(bytes(batch.view[: random.randrange(80)]))


FUNCTIONS = (decoded, consumed, polled, picked, scanned, hinted, edited, positioned, subscribed)
FUNCTIONS += (built, published, posted, hashed)


def outcomes(seed: int) -> Iterator[tuple[str, object]]:
    """Yield each function's name and outcome. An error that is not Ottla's is raised."""
    random = Random(seed)
    batch = batches.damaged_batch(random) if seed % 4 else batches.valid_batch(random)
    for function in FUNCTIONS:
        try:
            yield function.__name__, function(batch, random)
        except OttlaError as error:
            yield function.__name__, error


def lines(count: int) -> list[str]:
    """Return a digest of each outcome of the first seeds."""
    return [
        f"{seed} {name} {sha256(repr(outcome).encode()).hexdigest()[:16]}"
        for seed in range(count)
        for name, outcome in outcomes(seed)
    ]
