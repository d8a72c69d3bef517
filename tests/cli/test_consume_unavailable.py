"""``ottla consume`` prints the partitions that it can read, and names the others."""

import asyncio

import pytest

from ottla.cli.arguments import AtTime, Beginning
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.records.consume_run import Reading, _Reader
from ottla.cli.records.unavailable import QUIET_S, UnavailablePartitions
from ottla.model.errors import LeaderNotAvailableError
from tests.client.conftest import trio  # noqa: F401 -- a fixture
from tests.client.consumer.test_consumer import WEB_0, WEB_1, fill
from tests.support.polling import until


@pytest.fixture
async def cluster(trio):  # noqa: F811
    """Each partition has two records, and the leader of partition 1 is dead."""
    for number in range(3):
        await fill(trio, 2, partition=number)
    await trio.brokers[1].stop()
    return trio


async def consume(cluster, printed, **options):
    def write(records, _decodings):
        printed.extend(each.partition for each in records)
        return b""

    defaults = {"partition": None, "start": Beginning(), "follow": False, "records_max": None}
    reading = Reading(topic="web", write=write, **defaults | options)
    return await _Reader(reading).run(Connection(bootstrap=cluster.bootstrap))


@pytest.mark.parametrize("start", [Beginning(), AtTime(0)], ids=["beginning", "time"])
async def test_other_partitions_are_printed_before_the_command_fails(cluster, start):
    printed = []

    with pytest.raises(CommandError, match=r"incomplete: 1 of 3 partitions .* web-1 \("):
        await consume(cluster, printed, start=start, start_within_s=0)

    assert sorted(printed) == [0, 0, 2, 2]


@pytest.mark.extended
@pytest.mark.parametrize("options", [{}, {"follow": True, "records_max": 6, "start_within_s": 0}])
async def test_partition_is_printed_when_it_gets_a_new_leader(cluster, options):
    printed = []
    command = asyncio.create_task(consume(cluster, printed, **options))
    await until(lambda: len(printed) == 4)

    cluster.move_leader("web", 1, to=1)

    assert (await command, printed[4:]) == (0, [1, 1])


async def test_command_succeeds_if_the_other_partitions_have_enough_records(cluster):
    assert await consume(cluster, [], records_max=3) == 0


def test_outage_is_reported_once_if_it_lasts_and_again_when_it_ends(capsys):
    unavailable, error = UnavailablePartitions(), LeaderNotAvailableError("no leader")

    unavailable.update({WEB_0: error, WEB_1: error}, asked_at_s=0, now_s=0)
    for errors in ({WEB_1: error}, {WEB_1: error}, {}):
        unavailable.update(errors, asked_at_s=QUIET_S, now_s=QUIET_S)

    assert capsys.readouterr().err.splitlines() == [
        "Warning: waiting for unavailable partitions: web-1 (no leader)",
        "Note: web-1 can be read again.",
    ]
