"""A repair offers the leader what replicas and backups have, and reports what stays lost."""

import pytest
from msgspec.structs import asdict

from ottla.common.grpc.archives import check_in, offsets_in, piece_message
from ottla.common.runtime.objects import StoreUnavailableError
from ottla.model.archive_repair import GIVEN_UP, ArchiveCheck, ArchiveFault, Piece
from ottla.model.errors import BrokerNotAvailableError, StorageError
from ottla.model.replacing import replace
from ottla.tools.backup.archive_repair import RESTARTS_MAX, PartitionRepair, ranges_of
from ottla.tools.backup.leaders import Leaders
from ottla.v1.archives_pb2 import CheckArchiveResponse, ReadReplicaResponse
from tests.cluster.world import ME
from tests.tools.backup.scripted import WEB, Scripted


def fault(start, end, kind="log", source=""):
    name = f"{start}.{kind}"
    return ArchiveFault(name=name, start_offset=start, end_offset=end, problem="", source=source)


def done(*faults, **fields):
    return CheckArchiveResponse(faults=map(asdict, faults), is_done=True, **fields)


def sources(repair):
    return sorted((each.start_offset, each.end_offset, each.source) for each in repair.faults)


class Cluster(Scripted):
    """Brokers 7 and 8 follow. The leader accepts any batches except ``b"wrong"``."""

    def __init__(self):
        super().__init__()
        self.archives, self.faults, self.responses = self, (), []
        self.pieces = {7: [], 8: []}
        self.write(*range(4))

    async def checked(self, *faults, number=0):
        self.faults = faults
        self.change(replicas=(7, ME, 8))
        repair = PartitionRepair(Leaders(self), self.image.topics["web"], number)
        await repair.check(ArchiveCheck(), self.advance)
        return repair

    async def call_one(self, broker_id, method, request):
        if broker_id not in self.pieces:
            raise BrokerNotAvailableError("it is down")
        return await self.call_at(broker_id, method, request)

    def _check_partition(self, request):
        assert request.topic_id == self.image.topics[request.topic].topic_id.bytes

    def ReadReplica(self, request):  # noqa: N802
        self._check_partition(request)
        self._called("replica", (self.address, offsets := offsets_in(request.offsets)))
        found = (each for each in self.pieces[self.address] if each.offsets.start in offsets)
        return ReadReplicaResponse(piece=piece_message(next(found, None)))

    def CheckArchive(self, request):  # noqa: N802
        self._check_partition(request)
        self._called("check", check := check_in(request))
        if self.responses:
            if isinstance(response := self.responses.pop(0), Exception):
                raise response
            return response
        found = [it for it in self.faults if any(n in check.offsets for n in it.offsets)]
        if check.give_up or (check.supplied and check.supplied.batches != b"wrong"):
            found = [replace(it, source=GIVEN_UP if check.give_up else "request") for it in found]
        return done(*found)


@pytest.fixture
def cluster():
    return Cluster()


# --- The leader's check ---


async def test_progress_is_counted_once_across_polls_and_continuations(cluster):
    cluster.responses = [
        CheckArchiveResponse(objects=1, read_bytes=10),
        done(objects=3, read_bytes=30, next_offset=0),
        done(objects=4, read_bytes=40),
    ]

    await cluster.checked()

    assert cluster.progress == [(1, 10), (2, 20), (4, 40)]


async def test_check_continues_where_it_stopped_and_reports_each_fault_once(cluster):
    page, first, second = fault(0, 9, "page"), fault(0, 2), fault(5, 9)
    cluster.responses = [done(page, first, next_offset=5), done(page, second, kept="web/kept")]

    repair = await cluster.checked()

    assert [each.offsets.start for each in cluster.requests("check")] == [0, 5]
    assert (repair.faults, repair.kept) == ([page, first, second], "web/kept")


async def test_check_restarts_after_failures_of_the_store(cluster):
    cluster.responses = [StorageError("no response")] * RESTARTS_MAX

    assert (await cluster.checked(fault(0, 2))).lost == [fault(0, 2)]


async def test_restarts_are_bounded_although_each_makes_progress(cluster):
    attempt = [CheckArchiveResponse(objects=1), StorageError("no response")]
    cluster.responses = attempt * (RESTARTS_MAX + 1)

    with pytest.raises(StoreUnavailableError, match="no response"):
        await cluster.checked()


# --- Replicas ---


@pytest.mark.parametrize("repairs", [False, True])
async def test_only_the_first_replica_with_the_chunk_supplies_it(cluster, repairs):
    cluster.pieces[7] = cluster.pieces[8] = [piece := Piece(range(2), b"right")]
    repair = await cluster.checked(fault(0, 2))

    await repair.supply(cluster.store, repairs=repairs)

    offer = ArchiveCheck(offsets=range(2), repairs=repairs, supplied=piece)
    assert cluster.requests("check")[1:] == [offer]
    assert (sources(repair), repair.warnings) == ([(0, 2, "broker 7")], [])


async def test_next_replica_is_asked_if_the_leader_rejects_a_piece(cluster):
    cluster.pieces = {7: [Piece(range(2), b"wrong")], 8: [Piece(range(2), b"right")]}
    repair = await cluster.checked(fault(0, 2))

    await repair.supply(None, repairs=True)

    assert sources(repair) == [(0, 2, "broker 8")]
    assert cluster.requests("replica") == [(7, range(2)), (8, range(2))]


async def test_pieces_divide_the_fault_of_a_placeholder(cluster):
    cluster.pieces[7] = [Piece(range(1, 2), b"right"), Piece(range(2, 3), b"right")]
    repair = await cluster.checked(fault(0, 4, "missing"), fault(4, 5))

    await repair.supply(None, repairs=True)

    supplied = [(1, 2, "broker 7"), (2, 3, "broker 7")]
    assert sources(repair) == [(0, 1, ""), *supplied, (3, 4, ""), (4, 5, "")]


async def test_pages_and_repaired_chunks_are_not_searched_for(cluster):
    repair = await cluster.checked(fault(0, 2, "page"), fault(2, 4, source="store"))

    await repair.supply(None, repairs=True)

    assert cluster.requests("replica") == []


async def test_unavailable_replica_is_reported_once_and_the_others_are_asked(cluster):
    cluster.pieces = {8: [Piece(range(2), b"right")]}
    repair = await cluster.checked(fault(0, 2), fault(2, 4))

    await repair.supply(None, repairs=True)

    assert repair.warnings == ["cannot search web-0 on broker 7: it is down"]
    assert sources(repair) == [(0, 2, "broker 8"), (2, 4, "")]


# --- Backups ---


async def test_each_chunk_comes_from_the_newest_backup_that_has_it(cluster):
    await cluster.back_up()
    cluster.starts[WEB] = 2
    await cluster.back_up()
    repair = await cluster.checked(fault(0, 2), fault(2, 4), fault(4, 6))

    await repair.supply(cluster.store, repairs=True)

    assert sources(repair) == [(0, 2, "backup 1"), (2, 4, "backup 2"), (4, 6, "")]
    assert repair.warnings == []


async def test_older_backups_are_not_read_once_nothing_is_lost(cluster):
    reads = []
    for _ in range(2):
        await cluster.back_up()
        cluster.bucket.calls.clear()
        await (await cluster.checked(fault(0, 2))).supply(cluster.store, repairs=False)
        reads.append(cluster.bucket.calls["get"])

    assert reads[0] == reads[1]


@pytest.mark.parametrize("change", ["created", "recreated", "grown"])
async def test_backups_without_the_partition_supply_nothing_and_cause_a_warning(cluster, change):
    if change == "created":
        cluster.delete("web")
    await cluster.back_up()
    if change == "grown":
        topic = cluster.image.topics["web"]
        grown = replace(topic, partitions=topic.partitions * 2)
        cluster.image = replace(cluster.image, topics={"web": grown})
    else:
        cluster.create("web")
    number = len(cluster.image.topics["web"].partitions) - 1
    repair = await cluster.checked(fault(0, 2), number=number)

    await repair.supply(cluster.store, repairs=True)

    assert repair.lost == [fault(0, 2)]
    assert repair.warnings == [f"no backup in s3://simulated has web-{number} of this cluster"]


# --- Giving up ---


@pytest.mark.parametrize("repairs", [False, True])
@pytest.mark.parametrize(
    ("offsets", "source"), [(range(2, 4), GIVEN_UP), (range(3, 9), ""), (range(3), "")]
)
async def test_chunk_is_given_up_only_with_all_its_offsets(cluster, offsets, source, repairs):
    repair = await cluster.checked(fault(2, 4))

    await repair.give_up(offsets, repairs=repairs)

    assert sources(repair) == [(2, 4, source)]


@pytest.mark.parametrize(("repairs", "runs"), [(False, []), (True, [range(2), range(4, 5)])])
async def test_leader_is_asked_to_give_up_only_lost_chunks(cluster, repairs, runs):
    spared = fault(2, 3, source="store"), fault(3, 4, "page")
    repair = await cluster.checked(fault(0, 1), fault(1, 2), *spared, fault(4, 5))

    await repair.give_up(range(9), repairs=repairs)

    asked = [ArchiveCheck(offsets=each, repairs=True, give_up=each) for each in runs]
    assert cluster.requests("check")[1:] == asked
    assert [source for *_, source in sources(repair)] == [GIVEN_UP, GIVEN_UP, "store", "", GIVEN_UP]


def test_only_adjacent_faults_are_joined():
    assert ranges_of([fault(5, 6), fault(2, 4), fault(0, 2)]) == [range(4), range(5, 6)]
