"""However a program ends, no record is skipped or silently repeated, and no successor waits long.

The gate runs the programs in ``QUICK``, and ``make slow`` the others.
"""

import json
from functools import partial

import pytest

from ottla.client.blocking import Worker
from ottla.testing.sandbox import OttlaCluster
from tests.client.endings import programs
from tests.client.endings.judge import (
    RECORDS,
    SETTINGS,
    fill,
    finished_in,
    outcome,
    successor_begins_at,
)
from tests.support.polling import wait_until
from tests.support.worker_programs import PATIENCE_S, running

pytestmark = pytest.mark.integration

QUICK = {
    "blocking, with, batches, caught exception",
    "blocking, with, batches, handler closes",
    "asyncio, finally, records, commit and break",
    "asyncio, finally, batches, cancellation",
}


def each_of(generated):
    return pytest.mark.parametrize(
        "program",
        [
            pytest.param(one, id=one.name, marks=() if one.name in QUICK else pytest.mark.slow)
            for one in generated
        ],
    )


@pytest.fixture(scope="module")
def broker():
    with OttlaCluster(1, SETTINGS) as cluster:
        yield cluster.brokers[0]


def run_in_group(program, broker, directory):
    """Return how many records the program has finished, and where its successor begins."""
    topic = broker.topic()
    fill(broker.direct_grpc, topic)
    successor = partial(successor_begins_at, broker.direct_grpc, topic)
    finished, begin = outcome(program, directory, broker.direct_grpc, topic, successor)
    return len(finished), begin


@pytest.mark.extended
@each_of(programs.consumers())
def test_successor_of_a_consumer_gets_every_unfinished_record(program, broker, tmp_path):
    finished, begin = run_in_group(program, broker, tmp_path)

    ending, output = program.ending, (tmp_path / "output").read_text()
    if ending.is_abrupt:
        assert begin <= finished
        return
    if ending.is_normal:
        assert begin == finished
    elif ", never," in program.name:
        assert begin <= finished
    else:  # at the record or the batch that it had
        assert begin == (3 if ", records," in program.name else 2)
    is_silent = "stopped with uncommitted records" not in output
    assert is_silent == (ending.is_normal or ending.is_rewound), output


@pytest.mark.parametrize("is_automatic", [True, False])
@each_of(programs.jobs())
def test_job_that_ends_normally_advances_or_fails(program, is_automatic, broker, tmp_path):
    topic = broker.topic()
    fill(broker.direct_grpc, topic)
    options = json.dumps({"enable_auto_commit": is_automatic})

    def run():
        with running(tmp_path, "-c", program.source, broker.direct_grpc, topic, options) as job:
            return job.process.wait(PATIENCE_S), job.output.read_text()

    status, output = run()

    if program.ending.is_normal:
        assert (status, finished_in(output)) == (0, [0, 1, 2, 3])
        assert finished_in(run()[1])[-4:] == [4, 5, 6, 7]
    else:
        assert status == 1
        assert "UncommittedRecordsError" in output


@each_of(programs.subscribers())
def test_successor_of_a_subscriber_gets_every_unfinished_record(program, broker, tmp_path):
    finished, begin = run_in_group(program, broker, tmp_path)

    assert begin <= finished if program.ending.is_abrupt else begin == finished


@each_of(programs.workers())
def test_successor_of_a_worker_gets_every_unfinished_job(program, broker, tmp_path):
    queue = broker.queue().name
    fill(broker.direct_grpc, queue)
    done = set()

    def successor():
        return Worker(
            queue, lambda value: done.add(int(value)), bootstrap_servers=broker.direct_grpc
        )

    finished, worker = outcome(program, tmp_path, broker.direct_grpc, queue, successor)

    assert 3 not in finished
    with worker:
        wait_until(lambda: done.union(finished) == set(range(RECORDS)), lambda: done)


@pytest.mark.slow
@pytest.mark.parametrize("reading", ["consumer", "consumer.batches()"])
def test_loop_that_waits_for_records_ends_when_a_signal_handler_closes(reading, broker, tmp_path):
    source = programs.HEAD + programs.IDLE_CONSUMER.format(reading=reading)

    with running(tmp_path, "-c", source, broker.direct_grpc, broker.topic(), "{}") as program:
        assert program.process.wait(PATIENCE_S) == 0, program.output.read_text()
