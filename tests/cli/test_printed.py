"""``ottla consume --group`` commits no further than the last record that it printed."""

import asyncio
import io
import os
import sys

import pytest

from ottla.cli.arguments import Beginning
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import write_output
from ottla.cli.records.consume_run import Reading, _Reader
from ottla.cli.records.format import values_writer
from ottla.cli.records.pipe import OutputPipe
from ottla.cli.records.printed import PrintedRecords
from ottla.client import Consumer
from ottla.client.producer.producer import Producer
from ottla.common.record.filters import RecordFilter
from tests.client.conftest import cluster, trio  # noqa: F401  # fixtures
from tests.client.consumer.test_consumer import WEB_0, reading, take
from tests.client.consumer.test_groups import committed
from tests.support.polling import until

# ruff: noqa: F811


async def fill(cluster, partitions=1):
    """Ten records per partition, of which those at offsets 2 and 6 match every filter below."""
    async with Producer(cluster.bootstrap) as producer:
        for partition in range(partitions):
            for offset in range(10):
                kind = b"job" if offset in {2, 6} else b"noise"
                value = b'{"kind": "%b", "at": "%d-%d"}' % (kind, partition, offset)
                await producer.send(
                    "web", value, key=kind, headers=[("kind", kind)], partition=partition
                )


def consume(cluster, *, write=values_writer, records_max=None, **conditions):
    wanted = Reading(
        topic="web",
        partition=None,
        start=Beginning(),
        follow=True,
        records_max=records_max,
        write=write,
        group="mine",
        wanted=RecordFilter(**conditions),
    )
    return _Reader(wanted).run(Connection(bootstrap=cluster.bootstrap))


@pytest.mark.extended
@pytest.mark.parametrize(
    "condition", [{"key": "job"}, {"text": "job"}, {"header": "kind=job"}, {"field": "kind=job"}]
)
async def test_max_with_a_filter_commits_up_to_the_printed_record(cluster, condition):
    await fill(cluster)

    await consume(cluster, records_max=1, **condition)

    assert await committed(cluster) == {WEB_0: 3}


@pytest.mark.slow
async def test_successive_runs_print_every_match_of_every_partition_once(trio, capfd):
    await fill(trio, partitions=3)

    for _ in range(3):
        await consume(trio, records_max=2, key="job")

    assert len(set(capfd.readouterr().out.splitlines())) == 6


async def test_ctrl_c_commits_up_to_the_last_printed_record(cluster):
    await fill(cluster)
    written = []
    task = asyncio.create_task(
        consume(cluster, write=lambda records, _: written.extend(records) or b"", key="job")
    )
    await until(lambda: len(written) == 2)

    task.cancel()
    await asyncio.wait([task])

    assert await committed(cluster) == {WEB_0: 7}


@pytest.mark.extended
async def test_records_that_could_not_be_written_are_not_committed(cluster):
    def full_disk(records, decodings):
        raise CommandError("no space left")

    await fill(cluster)

    with pytest.raises(CommandError):
        await consume(cluster, write=full_disk)

    assert await committed(cluster) == {WEB_0: 0}


def pipe_output():
    """Make standard output a pipe, and return its other end. The fixture ``capfd`` restores it."""
    read_end, write_end = os.pipe()
    os.dup2(write_end, sys.stdout.fileno())
    os.close(write_end)
    return read_end


@pytest.mark.extended
async def test_max_commits_what_the_reader_of_a_pipe_has_taken(cluster, capfd):
    await fill(cluster)
    with io.FileIO(pipe_output()) as pipe:
        await asyncio.gather(consume(cluster, records_max=3), asyncio.to_thread(pipe.read, 9_999))

    assert await committed(cluster) == {WEB_0: 3}


async def test_max_commits_nothing_if_the_reader_of_a_pipe_exits_early(cluster, capfd):
    await fill(cluster)
    read_end = pipe_output()
    task = asyncio.create_task(consume(cluster, records_max=3))
    await asyncio.to_thread(os.read, read_end, 1)

    os.close(read_end)

    with pytest.raises(CommandError, match="not committed"):
        await task
    assert await committed(cluster) == {WEB_0: 0}


@pytest.mark.extended
async def test_interrupt_commits_nothing_that_went_into_a_pipe(cluster, capfd):
    await fill(cluster)
    with io.FileIO(pipe_output()) as pipe:
        task = asyncio.create_task(consume(cluster))
        await asyncio.to_thread(pipe.read, 9_999)

        task.cancel()
        await asyncio.wait([task])

    assert await committed(cluster) == {WEB_0: 0}


async def test_records_count_only_when_they_have_left_the_pipe(cluster, capfd):
    await fill(cluster)
    async with reading(cluster, "web") as consumer:
        records = await take(consumer, 3)
    with io.FileIO(pipe_output()) as pipe:
        printed = PrintedRecords(OutputPipe())
        printed.many({WEB_0: records})
        for record in records:
            write_output(b"ab")
            printed.printed([record], size_bytes=2, of_fetched=records)

        pipe.read(3)

        assert printed.unsettled() == {WEB_0: 1}


@pytest.mark.slow
async def test_records_in_a_pipe_whose_reader_exited_are_not_committed(cluster, capfd):
    await fill(cluster)
    read_end = pipe_output()
    task = asyncio.create_task(consume(cluster))
    await asyncio.to_thread(os.read, read_end, 1)

    os.close(read_end)

    with pytest.raises(BrokenPipeError):
        await task
    assert await committed(cluster) == {WEB_0: 0}


async def test_partition_that_another_member_took_over_no_longer_limits_commits(cluster):
    await fill(cluster)
    async with Consumer(
        "web", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest"
    ) as consumer:
        records = await take(consumer, 3)
    printed = PrintedRecords(OutputPipe())
    printed.many({WEB_0: records})
    assert printed.unsettled() == {WEB_0: 0}

    printed.gone([WEB_0])

    assert (printed.unsettled(), printed.has_fetched(WEB_0)) == ({}, False)
