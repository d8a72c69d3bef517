"""The compiled form, the interpreted form and independent codecs agree."""

import subprocess
import sys
from itertools import repeat
from random import Random

import pytest

from ottla.broker.grpc.record_messages import published_records, received_records
from ottla.common import compiled
from ottla.common.record.packed import pack
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record
from ottla.v1 import pubsub_pb2, types_pb2
from tests.common.compiled import outcomes
from tests.common.compiled.batches import INT32_MAX, INT64_MAX, number, valid_batch
from tests.support.repository import ROOT

INTERPRETED = "tests.common.compiled.interpreted"
SEEDS = 1_000

needs_compiler = pytest.mark.skipif(not compiled.is_compiled(), reason=compiled.description())


def python(*arguments):
    return subprocess.run(
        [sys.executable, *arguments], cwd=ROOT, capture_output=True, text=True, check=False
    )


@needs_compiler
def test_the_tests_run_the_compiled_form():
    assert iterate_records.__class__.__name__ == "builtin_function_or_method"


@needs_compiler
def test_both_forms_have_the_same_results_and_errors():
    program = (
        f"import {INTERPRETED}, {outcomes.__name__} as it; print(*it.lines({SEEDS}), sep='\\n')"
    )

    interpreted = python("-c", program)

    assert interpreted.stderr == ""
    assert interpreted.stdout.splitlines() == outcomes.lines(SEEDS)


@needs_compiler
def test_the_tests_of_the_codec_also_pass_interpreted():
    plugins = ["--disable-plugin-autoload", "-p", "asyncio", "-p", "timeout"]
    plugins += ["-p", "hypothesispytest", "-p", "no:cacheprovider", "-p", INTERPRETED]

    done = python("-m", "pytest", "-q", *plugins, "tests/common/record")

    assert done.returncode == 0, done.stdout + done.stderr


def test_extreme_offsets_and_timestamps_are_read_as_kafka_python_reads_them():
    from kafka.record.default_records import DefaultRecordBatch  # noqa: PLC0415 -- after batches

    for seed in range(SEEDS):
        batch = valid_batch(Random(seed))
        theirs = [
            Record(it.offset, it.timestamp, it.key, it.value, tuple(it.headers))
            for it in DefaultRecordBatch(bytes(batch.view))
        ]

        assert list(iterate_records(batch)) == theirs, seed


def test_protobuf_reads_the_records_of_a_subscribe_response():
    for seed in range(SEEDS):
        random = Random(seed)
        records = list(iterate_records(valid_batch(random)))
        partition, count = number(random, 0, INT32_MAX), number(random, 0, INT32_MAX)
        expected = [
            pubsub_pb2.ReceivedRecord(
                key=it.key,
                value=it.value,
                headers=[types_pb2.Header(key=name, value=value) for name, value in it.headers],
                timestamp_ms=it.timestamp_ms,
                offset=it.offset,
                partition=partition,
                ack_id="id",
                delivery_count=count,
            )
            for it in records
        ]

        encoded = received_records(pack(records), partition, count, repeat("id"))

        assert list(pubsub_pb2.SubscribeResponse.FromString(encoded).records) == expected, seed


def test_protobuf_reads_the_positions_of_a_publish_response():
    random = Random(0)
    positions = [(number(random, 0, INT32_MAX), number(random, -1, INT64_MAX)) for _ in range(200)]

    response = pubsub_pb2.PublishResponse.FromString(published_records(positions))

    assert [(it.partition, it.offset) for it in response.records] == positions
