"""Finished erasures cost a backup no search, and a restore no work per erasure and record."""

import sys

import pytest

from ottla.common.record.batch import RecordBatch
from ottla.model.erasure_requests import Holder, HolderKind
from ottla.model.replacing import replace
from ottla.storage.chunks.batches import batches_in
from tests.support.erasure_values import erasure_of, keyed
from tests.support.virtual_time import Threads, in_virtual_time
from tests.tools.backup.scripted import Scripted

BATCH = RecordBatch.at(keyed(*((b"person %d" % number, b"v") for number in range(50))))


def erase(cluster, keys):
    topic = cluster.image.topics["web"]
    erasures = (
        erasure_of(f"e{n}", topic, [key], end_offset=10**6, leader_epoch=9)
        for n, key in enumerate(keys)
    )
    cluster.image = replace(cluster.image, erasures=tuple(erasures))


def others(count):
    return [b"other %d" % number for number in range(count)]


def with_batches(count):
    cluster = Scripted(chunk_bytes=10**9)
    cluster.write(*[BATCH] * count)
    return cluster


class Calls:
    """Counts the calls of Python functions in the package that filters records."""

    total = 0

    def __enter__(self):
        self._before = sys.getprofile()
        sys.setprofile(self._note)
        return self

    def __exit__(self, *_):
        sys.setprofile(self._before)

    def _note(self, frame, event, _):
        self.total += event == "call" and "/ottla/common/erasing/" in frame.f_code.co_filename


def stored_records(cluster, manifest):
    contents = (cluster.store.read(each.file) for each in manifest.topic("web").chunks())
    return sum(batch.header.record_count for each in contents for batch in batches_in(each))


@in_virtual_time
async def test_backup_filters_no_more_after_many_finished_erasures_than_after_none():
    work = []
    for count in (0, 100):
        cluster = with_batches(5)
        erase(cluster, others(count))
        with Calls() as calls:
            await cluster.back_up()
        work.append(calls.total)

    assert 0 < work[1] == work[0]


@pytest.mark.parametrize("doubt", ["a replica has the records", "the leader changes"])
@in_virtual_time
async def test_backup_filters_what_a_leader_may_still_have(doubt):
    cluster = with_batches(1)
    erase(cluster, [b"person 7"])
    if doubt == "the leader changes":
        epoch = cluster.image.topics["web"].partitions[0].leader_epoch
        cluster.once("fetch", lambda: cluster.change(leader_epoch=epoch + 1))
    else:
        cluster.holders = [Holder(kind=HolderKind.REPLICA, broker_id=1)]

    assert stored_records(cluster, await cluster.back_up()) == 49


@pytest.mark.extended
@in_virtual_time
async def test_further_records_cost_a_restore_the_same_after_many_erasures_as_after_few():
    async def work(batches, erasures):
        cluster = with_batches(batches)
        await cluster.back_up()
        erase(cluster, others(erasures))
        selection = cluster.select()
        selection.add_erasures(cluster.image.erasures)
        (partition,) = selection.topics[0].partitions
        with Calls() as calls:
            list(selection.committed(partition, selection.cut(partition), Threads(1, "reader")))
        return calls.total

    few, many = [await work(40, count) - await work(20, count) for count in (20, 200)]

    assert 0 < many <= 1.2 * few
