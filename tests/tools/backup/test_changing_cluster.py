"""A backup finishes, and is consistent, while records expire and topics come and go."""

from itertools import count
from random import Random

import pytest

from ottla.model.ids import TopicPartition
from ottla.model.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE
from ottla.tools.backup.capture import EXACT_ROUNDS, ROUNDS_MAX, create_backup
from ottla.tools.backup.cut import HOLD_MS, LAG_POLL_MS
from ottla.tools.backup.errors import BackupError
from ottla.tools.backup.maintenance import Verification
from simulation.loop import now_ms
from tests.support.virtual_time import in_virtual_time
from tests.tools.backup.scripted import BACKOFF_MS, WEB, Scripted
from tests.tools.backup.test_capture import compact, with_records

OFFSETS = TopicPartition(CONSUMER_OFFSETS, 0)


async def created_of(cluster):
    return await create_backup(cluster, cluster.store, advance=cluster.advance)


def rounds_of(cluster):
    return sum(each.hold_ms == HOLD_MS for each in cluster.requests("settle")) // 2


def before_copying(cluster, action):
    """Act before each fetch that copies records."""
    cluster.before = lambda kind, asked: kind == "fetch" and asked.max_bytes > 1 and action()


def replace_records(cluster, where=WEB):
    cluster.starts[where] = cluster.end(where)
    cluster.write(1, where=where)


@in_virtual_time
async def test_later_round_keeps_what_has_expired_since_its_copy():
    def before(kind, _request):
        if kind == "fetch" and len(cluster.fetched()) == 1:
            cluster.starts[WEB] = 1
        elif kind == "export" and cluster.fetched():
            cluster.starts[WEB] += 1
            cluster.write(9)

    cluster = with_records(1, 2, 3, 4)
    cluster.before = before

    created = await created_of(cluster)

    assert (cluster.backed_up(created.manifest), created.warnings) == ([2, 3, 4, 9], [])
    assert cluster.fetched() == [0, 1, 2, 3, 4]


@in_virtual_time
async def test_records_that_expire_in_every_round_are_left_out_with_a_warning():
    cluster = with_records(1)
    before_copying(cluster, lambda: replace_records(cluster))

    created = await created_of(cluster)

    assert (cluster.backed_up(created.manifest), rounds_of(cluster)) == ([], EXACT_ROUNDS)
    assert "lacks records of web-0 that expired" in created.warnings[0]


@pytest.mark.parametrize("where", [WEB, OFFSETS], ids=["deleted on request", "rewritten"])
@in_virtual_time
async def test_records_that_may_move_in_every_round_fail_the_backup(where):
    def delete():
        replace_records(cluster, where)
        if where == WEB:
            cluster.change(deleted_before=cluster.starts[WEB])

    cluster = Scripted()
    cluster.create(where.topic)
    cluster.write(1, where=where)
    before_copying(cluster, delete)

    with pytest.raises(BackupError, match=f"{where} lost records .* each of {ROUNDS_MAX} attempts"):
        await cluster.back_up()

    assert cluster.store.sizes() == {}


@in_virtual_time
async def test_topic_that_is_deleted_in_every_round_is_left_out_with_a_warning():
    def recreate():
        cluster.create("web")
        cluster.write(1)

    cluster = with_records(1)
    before_copying(cluster, recreate)

    created = await created_of(cluster)

    assert (created.manifest.topics, rounds_of(cluster)) == ((), EXACT_ROUNDS)
    assert created.warnings == ["the backup lacks topics that were deleted during it: web"]


@in_virtual_time
async def test_topic_that_is_recreated_empty_is_not_waited_for():
    cluster = with_records(1)
    cluster.once("fetch", lambda: cluster.create("web"))

    assert (cluster.backed_up(await cluster.back_up()), now_ms()) == ([], BACKOFF_MS)


@in_virtual_time
async def test_record_that_moves_from_a_topic_deleted_during_the_cut_is_in_the_backup():
    cluster = with_records(1)
    cluster.create("old")
    cluster.write(2, where=("old", 0))
    cluster.once("export", lambda: (cluster.write(2), cluster.delete("old")), skipped=1)

    assert cluster.backed_up(await cluster.back_up()) == [1, 2]


@in_virtual_time
async def test_compacted_log_that_expires_during_its_copy_is_extended_in_the_next_round():
    def expire():
        cluster.starts[WEB] = 1
        compact(cluster, 2)
        cluster.write(5)

    cluster = with_records(1, 2, 3, 4)
    cluster.compacted = {"web"}
    cluster.once("fetch", expire)

    assert cluster.backed_up(await cluster.back_up()) == [2, 4, 5]
    assert cluster.fetched() == [0, 1, 2, 3, 4]


@in_virtual_time
async def test_copy_is_not_extended_past_a_tombstone_that_compaction_has_removed():
    def before(kind, _request):
        if kind == "fetch":
            cluster.starts["z", 0] = 1
        elif kind == "export" and cluster.fetched() and cluster.end(WEB) == 2:
            cluster.write(3, 4)
            compact(cluster, 0)
            compact(cluster, 2)

    cluster = with_records(1, 2)
    cluster.create("z")
    cluster.write(1, where=("z", 0))
    cluster.compacted, cluster.before = {"web"}, before

    assert cluster.backed_up(await cluster.back_up()) == [2, 4]


@in_virtual_time
async def test_leader_that_lags_is_waited_for_with_the_same_metadata():
    cluster = Scripted()
    cluster.settled = {"metadata_offset": 1}
    cluster.once("settle", cluster.settled.clear, skipped=1)

    await cluster.back_up()

    assert (cluster.count("export"), now_ms()) == (3, pytest.approx(LAG_POLL_MS, abs=1))


class Churn:
    """Before each request, writes results and then their commit, and expires and replaces some."""

    def __init__(self, seed):
        self.cluster, self.random, self.numbers = Scripted(), Random(seed), count(1)
        self.results, self.topics, self.removed = {}, ["web"], set()
        self.share = self.random.choice((0.05, 0.3, 1))
        for name in (CONSUMER_OFFSETS, TRANSACTION_STATE):
            self.cluster.create(name)
        self.cluster.before = self.step

    def step(self, _kind, _request):
        cluster, random = self.cluster, self.random
        if random.random() < self.share:
            self.topics.append(f"temporary{next(self.numbers)}")
            cluster.create(self.topics[-1])
        if len(self.topics) > 4:
            self.removed.add(name := self.topics.pop(random.randrange(1, 4)))
            cluster.delete(name)
        if random.random() < self.share:
            cluster.starts[WEB] = random.randint(cluster.starts[WEB], cluster.end(WEB))
        if random.random() < 0.1:
            where, number = (random.choice(self.topics[-2:]), 0), next(self.numbers)
            self.results[number] = where[0], cluster.end(where)
            cluster.write(number, where=where)
            cluster.write(number, where=OFFSETS)


@pytest.mark.extended
@pytest.mark.parametrize("seed", range(25))
@in_virtual_time
async def test_backups_under_churn_have_the_results_of_their_commits(seed):
    churn = Churn(seed)
    cluster = churn.cluster
    for _ in range(3):
        acknowledged = set(churn.results)

        manifest = await cluster.back_up()

        commits = cluster.backed_up(manifest, CONSUMER_OFFSETS)
        assert acknowledged <= set(commits)
        for number in commits:
            name, offset = churn.results[number]
            if (topic := manifest.topic(name)) is None:
                assert name in churn.removed
            elif offset < topic.partitions[0].start_offset:
                assert offset < cluster.starts[name, 0]
            else:
                assert cluster.backed_up(manifest, name).count(number) == 1
        verdicts = Verification(cluster.store, cluster.advance).run([manifest.number])
        assert not verdicts[manifest.number].loses_records
