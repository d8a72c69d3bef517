"""Each check of ``ottla doctor`` finds what it is for, and nothing in a healthy cluster."""

import shlex
from uuid import UUID

import pytest

from ottla.cli.doctor.run import report
from ottla.client.addresses import Address
from ottla.client.admin.groups import GroupDescription, GroupMemberDescription
from ottla.client.admin.transactions import TransactionDescription
from ottla.client.admin.values import (
    BrokerAddress,
    ClusterDescription,
    PartitionDescription,
    TopicDescription,
)
from ottla.model.administration import (
    ArchiveStatus,
    BrokerDescription,
    HostedPartition,
    LogDirectory,
    Machine,
    QuorumDescription,
    QuorumNode,
)
from ottla.model.errors import DiskStalledError
from ottla.model.ids import TopicPartition
from ottla.model.replacing import replace
from ottla.tools.health.checks import examine
from ottla.tools.health.facts import Answered, Backlog, Endpoint, Facts
from ottla.tools.health.finding import Finding, Severity

NOW_MS = 1_800_000_000_000
GB = 1_000_000_000
HOST = "10.0.0.1"


def machine(broker_id: int, **changes: object) -> Machine:
    sound = Machine(
        now_ms=NOW_MS,
        machine_id=f"machine-{broker_id}",
        open_files=100,
        open_files_max=100_000,
        memory_bytes=16 * GB,
        available_memory_bytes=8 * GB,
        disk="8:1",
        file_system="ext4",
    )
    return replace(sound, **changes)


def answered(broker_id: int, *, free: int = 500 * GB, **changes: object) -> Answered:
    directory = LogDirectory(
        path="/data", error=None, total_bytes=1000 * GB, usable_bytes=free, partitions=()
    )
    broker = BrokerDescription(
        broker_id=broker_id,
        version="0.2.0",
        started_at_ms=0,
        log_directories=(directory,),
        machine=machine(broker_id, **changes),
    )
    return Answered(broker=broker, asked_at_ms=NOW_MS, answered_at_ms=NOW_MS)


def partition(*, leader: int = 0, in_sync: tuple[int, ...] = (0, 1, 2)) -> PartitionDescription:
    return PartitionDescription(
        partition=0,
        leader=leader,
        leader_epoch=1,
        replicas=(0, 1, 2),
        in_sync_replicas=in_sync,
        eligible_leader_replicas=(),
        log_start_offset=-1,
        high_watermark=-1,
        size_bytes=-1,
    )


def topic(name: str, part: PartitionDescription) -> TopicDescription:
    return TopicDescription(name=name, topic_id=UUID(int=1), is_internal=False, partitions=(part,))


BROKERS = tuple(
    BrokerAddress(
        broker_id=each,
        address=Address(HOST, 7092 + each),
        rack="",
        is_fenced=False,
        version="0.2.0",
    )
    for each in range(3)
)
SOUND = Facts(
    now_ms=NOW_MS,
    bootstrap=(Address(HOST, 7092),),
    cluster=ClusterDescription(
        cluster_id="c",
        controller_id=0,
        brokers=BROKERS,
        topics=1,
        partitions=1,
        under_replicated_partitions=0,
        offline_partitions=0,
        metadata_offset=9,
        metadata_level=2,
        latest_metadata_level=2,
    ),
    topics=(topic("web", partition()),),
    quorum=QuorumDescription(
        leader_id=0,
        term=1,
        applied_index=1,
        nodes=tuple(
            QuorumNode(broker_id=each, is_voter=True, is_connected=True, offered_directory_id=None)
            for each in range(3)
        ),
    ),
    answers={each: answered(each) for each in range(3)},
    endpoints=(Endpoint(broker_id=0, listener="PLAINTEXT", address=Address(HOST, 9092)),),
    topic_settings={
        "web": {"min.insync.replicas": "2", "retention.ms": "604800000", "segment.ms": "604800000"}
    },
)


def only(facts: Facts) -> Finding:
    (finding,) = examine(facts)
    return finding


def with_broker(broker_id: int, **changes: object) -> Facts:
    return replace(SOUND, answers={**SOUND.answers, broker_id: answered(broker_id, **changes)})


def test_healthy_cluster_is_one_line() -> None:
    (line,) = report(SOUND, examine(SOUND))

    assert line.startswith("Nothing is wrong with 3 brokers, 1 partition")


def test_dead_voter_is_one_finding_that_names_the_users_topics_first() -> None:
    lacking = partition(in_sync=(0, 1))
    internal = replace(topic("__consumer_offsets", lacking), is_internal=True)
    nodes = (
        *SOUND.quorum.nodes[:2],
        QuorumNode(broker_id=2, is_voter=True, is_connected=False, offered_directory_id=None),
    )
    facts = replace(
        SOUND,
        cluster=replace(SOUND.cluster, brokers=(*BROKERS[:2], replace(BROKERS[2], is_fenced=True))),
        answers={each: SOUND.answers[each] for each in (0, 1)},
        topics=(internal, topic("web", lacking)),
        quorum=replace(SOUND.quorum, nodes=nodes),
    )

    assert only(facts).problem.endswith("under-replicated: web-0, __consumer_offsets-0.")
    assert "a voter in its place, then drain and remove it" in only(facts).remedy
    assert [(each.check, each.caused_by) for each in examine(facts, with_consequences=True)] == [
        ("brokers", ""),
        ("metadata quorum", "brokers"),
        ("partitions", "brokers"),
    ]


def test_reserved_space_does_not_count_as_used() -> None:
    assert examine(with_broker(1, free=50 * GB, disk_reserved_bytes=800 * GB)) == []
    assert "(4%) free" in only(with_broker(1, free=8 * GB, disk_reserved_bytes=800 * GB)).problem


def test_dead_broker_is_a_finding() -> None:
    brokers = (replace(BROKERS[0], is_fenced=True), *BROKERS[1:])
    answers = {each: SOUND.answers[each] for each in (1, 2)}
    found = only(replace(SOUND, cluster=replace(SOUND.cluster, brokers=brokers), answers=answers))

    assert found.severity is Severity.ERROR
    assert "Broker 0 at 10.0.0.1:7092 is not serving" in found.problem


def in_racks(*racks, voters=3, hosts=()):
    """Return the findings about the quorum for brokers in these racks; the first ones vote."""
    brokers = tuple(
        replace(BROKERS[0], broker_id=number, rack=rack, address=Address(host, 7092 + number))
        for number, (rack, host) in enumerate(zip(racks, hosts or [HOST] * len(racks), strict=True))
    )
    nodes = tuple(
        QuorumNode(
            broker_id=each, is_voter=each < voters, is_connected=True, offered_directory_id=None
        )
        for each in range(len(racks))
    )
    facts = replace(
        SOUND,
        cluster=replace(SOUND.cluster, brokers=brokers),
        quorum=replace(SOUND.quorum, nodes=nodes),
    )
    return [each for each in examine(facts) if each.check == "metadata quorum"]


def test_rack_with_a_majority_of_the_voters_is_a_warning():
    (found,) = in_racks("a", "b", "a", "c")

    assert found.severity is Severity.WARNING
    assert found.problem.startswith("Rack a has 2 of 3 voters (broker 0, 2)")


def test_single_rack_is_a_warning():
    assert "Rack a has 3 of 3 voters" in in_racks("a", "a", "a")[0].problem


def test_rack_with_half_of_the_voters_is_a_warning():
    assert "Rack b has 2 of 4 voters" in in_racks("a", "b", "b", "c", voters=4)[0].problem


def test_host_stands_for_a_missing_rack():
    (found,) = in_racks("", "", "", hosts=("a.example", "a.example", "b.example"))

    assert found.problem.startswith("Host a.example has 2 of 3 voters")


def test_voters_that_survive_the_loss_of_any_rack_are_not_reported():
    assert in_racks("a", "b", "c", "a", "a") == []
    assert in_racks("a", "b", "c", "a", "b", voters=5) == []


def test_single_voter_is_not_reported_for_its_rack():
    assert in_racks("a", "b", voters=1) == []


def test_clock_that_differs() -> None:
    found = only(with_broker(1, now_ms=NOW_MS - 90_000))

    assert found.problem == "The clock of broker 1 is 1 min 30 s behind this machine's."


def test_clock_of_this_machine() -> None:
    answers = {each: answered(each, now_ms=NOW_MS + 5_000) for each in range(3)}

    assert (
        "this machine is 5 s behind those of all" in only(replace(SOUND, answers=answers)).problem
    )


def test_slow_answer_is_no_wrong_clock() -> None:
    slow = replace(answered(1), asked_at_ms=NOW_MS - 4_000)

    assert examine(replace(SOUND, answers={**SOUND.answers, 1: slow})) == []


def test_few_files_left() -> None:
    assert "90,000 of 100,000" in only(with_broker(1, open_files=90_000)).problem
    assert "1,024 files" in only(with_broker(1, open_files_max=1_024)).problem


def test_broker_that_runs_interpreted_gets_a_note_with_the_remedy() -> None:
    finding = only(with_broker(1, is_interpreted=True))

    assert finding.severity is Severity.NOTE
    assert "install a C compiler" in finding.remedy


def test_disk_that_is_full_soon() -> None:
    found = only(with_broker(2, disk_growth_bytes_per_hour=50 * GB))

    assert found.severity is Severity.ERROR
    assert "500.0 GB (50%) free; it will be full in 10 h" in found.problem


def test_disk_that_does_not_grow_is_full_when_little_is_left() -> None:
    assert "50.0 GB (5%) free." in only(with_broker(2, free=50 * GB)).problem


def test_one_disk_for_all_is_a_note() -> None:
    answers = {each: answered(each, machine_id="same") for each in range(3)}

    assert only(replace(SOUND, answers=answers)).severity is Severity.NOTE


def test_data_in_a_container_s_layer() -> None:
    assert "gone with the container" in only(with_broker(0, file_system="overlay")).problem


def test_memory_and_swap() -> None:
    assert (
        "100.0 MB of memory left" in only(with_broker(0, available_memory_bytes=GB // 10)).problem
    )
    assert "3.0 GB of memory to disk" in only(with_broker(0, used_swap_bytes=3 * GB)).problem


def test_localhost_for_clients_elsewhere() -> None:
    local = Endpoint(broker_id=0, listener="PLAINTEXT", address=Address("localhost", 9092))
    found = only(replace(SOUND, endpoints=(local,)))

    assert found.severity is Severity.ERROR
    assert "localhost:9092, which is the client's own machine" in found.problem
    assert "advertised.listeners=PLAINTEXT://HOST:9092" in found.command


def test_localhost_is_right_for_clients_here() -> None:
    local = Endpoint(broker_id=0, listener="PLAINTEXT", address=Address("127.0.0.1", 9092))

    here = (Address("127.0.0.1", 7092),)
    assert examine(replace(SOUND, endpoints=(local,), bootstrap=here)) == []


def test_listener_of_another_network_is_a_note() -> None:
    inner = Endpoint(
        broker_id=0, listener="INNER", address=Address("broker-0", 19092), failure="unknown name"
    )

    assert only(replace(SOUND, endpoints=(*SOUND.endpoints, inner))).severity is Severity.NOTE
    assert only(replace(SOUND, endpoints=(inner,))).severity is Severity.ERROR


def test_offline_and_under_replicated_partitions() -> None:
    offline = replace(SOUND, topics=(topic("web", partition(leader=-1, in_sync=())),))
    lacking = replace(SOUND, topics=(topic("web", partition(in_sync=(0, 1))),))

    assert (
        "1 partition is offline (no leader) and cannot be read or written: web-0"
        in only(offline).problem
    )
    assert "1 partition is under-replicated" in only(lacking).problem


def test_leaders_elsewhere() -> None:
    found = only(replace(SOUND, topics=(topic("web", partition(leader=2)),)))

    assert found.command == "ottla cluster elect-leaders"


def test_single_replica_with_several_brokers() -> None:
    part = replace(partition(in_sync=(0,)), replicas=(0,))
    found = only(replace(SOUND, topics=(topic("web", part),)))

    assert found.command == "ottla topic alter web --replication-factor 3"


def test_settings_that_contradict_each_other() -> None:
    strict = {"web": {"min.insync.replicas": "4"}}
    late = {"web": {"retention.ms": "3600000", "segment.ms": "604800000"}}

    assert (
        "min.insync.replicas is 4 and there are 3 replicas"
        in only(replace(SOUND, topic_settings=strict)).problem
    )
    assert (
        "for 7 d (segment.ms) instead of 1 h" in only(replace(SOUND, topic_settings=late)).problem
    )


def test_certificate_that_ends() -> None:
    soon = replace(BROKERS[0], certificate_ends_at_ms=NOW_MS + 3 * 86_400_000)
    cluster = replace(SOUND.cluster, brokers=(soon, *BROKERS[1:]))

    assert "broker 0 expires in 3 d" in only(replace(SOUND, cluster=cluster)).problem


def test_upgrades_that_are_not_finished() -> None:
    older = (replace(BROKERS[0], version="0.1.0"), *BROKERS[1:])
    mixed = replace(SOUND, cluster=replace(SOUND.cluster, brokers=older))
    unfinished = replace(SOUND, cluster=replace(SOUND.cluster, metadata_level=1))

    assert "2 versions" in only(mixed).problem
    assert only(unfinished).command == "ottla cluster finish-upgrade"


def test_voter_that_lost_its_data() -> None:
    nodes = (
        *SOUND.quorum.nodes[:2],
        QuorumNode(broker_id=2, is_voter=True, is_connected=False, offered_directory_id=b"new"),
    )
    found = only(replace(SOUND, quorum=replace(SOUND.quorum, nodes=nodes)))

    assert found.command == "ottla cluster readmit-voter 2"


def member(*assigned: int) -> GroupMemberDescription:
    partitions = frozenset(TopicPartition("web", each) for each in assigned)
    return GroupMemberDescription(
        member_id="m",
        instance_id="",
        client_id="c",
        client_host="",
        rack="",
        member_epoch=1,
        topics=(),
        pattern="",
        assignment=partitions,
        target=frozenset(),
    )


def test_groups_that_hang_or_have_idle_members() -> None:
    group = GroupDescription(
        group_id="g",
        type="classic",
        state="Stable",
        protocol_type="consumer",
        assignor="range",
        epoch=3,
        coordinator_id=0,
        members=(member(0), member()),
    )
    hanging = replace(SOUND, groups=(group,), rebalancing_ms={"g": 6_000})

    assert (
        "1 member of 2 in group g has no partition" in only(replace(SOUND, groups=(group,))).problem
    )
    assert "Group g has been rebalancing" in only(hanging).problem


def test_transaction_that_hangs() -> None:
    open_one = TransactionDescription(
        transactional_id="pay",
        producer_id=1,
        producer_epoch=0,
        state="Ongoing",
        timeout_ms=60_000,
        started_at_ms=NOW_MS - 3_600_000,
        partitions=(TopicPartition("web", 0),),
    )

    assert only(replace(SOUND, transactions=(open_one,))).command == "ottla transaction abort pay"


@pytest.mark.parametrize(
    ("minutes", "blocked", "severities"),
    [
        (0, {"g": [TopicPartition("web", 0)]}, []),
        (2, {"g": [TopicPartition("web", 1)]}, [Severity.NOTE]),
        (2, {"g": [TopicPartition("web", 0)]}, [Severity.WARNING]),
        (11, {}, [Severity.WARNING]),
    ],
)
def test_transaction_that_blocks_readers_within_its_timeout(minutes, blocked, severities):
    open_one = TransactionDescription(
        transactional_id="pay",
        producer_id=1,
        producer_epoch=0,
        state="Ongoing",
        timeout_ms=900_000,
        started_at_ms=NOW_MS - 60_000 * minutes,
        partitions=(TopicPartition("web", 0),),
    )

    found = examine(replace(SOUND, transactions=(open_one,), awaited=blocked))

    assert [(each.severity, each.transaction) for each in found] == [(s, "pay") for s in severities]


def test_decided_transaction_is_not_aborted():
    decided = TransactionDescription(
        transactional_id="pay",
        producer_id=1,
        producer_epoch=0,
        state="PrepareCommit",
        timeout_ms=60_000,
        started_at_ms=NOW_MS - 3_600_000,
        partitions=(),
    )

    assert not only(replace(SOUND, transactions=(decided,))).command


def test_transaction_does_not_hang_by_one_wrong_clock():
    young = TransactionDescription(
        transactional_id="pay",
        producer_id=1,
        producer_epoch=0,
        state="Ongoing",
        timeout_ms=60_000,
        started_at_ms=NOW_MS,
        partitions=(),
    )

    assert examine(replace(SOUND, transactions=(young,), now_ms=NOW_MS + 3_600_000)) == []


def test_advice_to_add_replicas_never_removes_one():
    single = replace(partition(in_sync=(0,)), partition=1, replicas=(0,))
    mixed = replace(SOUND.topics[0], partitions=(partition(), single))
    brokers = (*BROKERS[:2], replace(BROKERS[2], is_draining=True))
    facts = replace(SOUND, topics=(mixed,), cluster=replace(SOUND.cluster, brokers=brokers))

    assert not only(facts).command


def test_full_broker_is_not_advised_as_a_leader():
    broker = answered(0).broker
    full = replace(broker, log_directories=(replace(broker.log_directories[0], is_full=True),))
    answers = {**SOUND.answers, 0: replace(answered(0), broker=full)}

    facts = replace(SOUND, topics=(topic("web", partition(leader=2)),), answers=answers)

    assert only(facts).check == "disks"


def test_advice_on_one_listener_keeps_the_others():
    local = Endpoint(broker_id=0, listener="PLAINTEXT", address=Address("localhost", 9092))
    inner = Endpoint(broker_id=0, listener="INNER", address=Address("localhost", 9093))

    first, _ = examine(replace(SOUND, endpoints=(local, inner)))

    assert first.command.endswith("=PLAINTEXT://HOST:9092,INNER://localhost:9093")


def test_connections_run_out_at_half_of_the_files() -> None:
    assert "beyond 50,000" in only(with_broker(1, open_files=45_000)).problem


def test_dead_broker_at_an_address_that_the_user_gave_is_not_advertised_wrongly() -> None:
    dead = Endpoint(broker_id=0, listener="gRPC", address=Address(HOST, 7092), failure="refused")
    facts = replace(SOUND, endpoints=(dead,), answers={each: answered(each) for each in (1, 2)})

    assert only(facts).check == "brokers"


def test_one_broker_that_is_preferred_everywhere() -> None:
    topics = tuple(topic(f"t{number}", partition()) for number in range(9))

    assert only(replace(SOUND, topics=topics)).command == "ottla cluster rebalance"


def test_brokers_that_differ() -> None:
    settings = {n: {"min.insync.replicas": value} for n, value in enumerate("212")}

    assert (
        "2 on broker 0, 2; 1 on broker 1" in only(replace(SOUND, broker_settings=settings)).problem
    )


def test_super_users_that_differ_are_not_named() -> None:
    settings = {0: {"super.users": "User:ann"}, 1: {"super.users": "User:bob"}}

    assert "User:" not in only(replace(SOUND, broker_settings=settings)).problem


def test_more_replicas_by_default_than_brokers() -> None:
    facts = replace(SOUND, broker_settings={0: {"default.replication.factor": "4"}})

    assert only(facts).remedy.startswith("Set it to 3 or less")


def test_records_that_no_request_can_carry() -> None:
    facts = replace(
        SOUND,
        broker_settings={1: {"socket.request.max.bytes": "2000000"}},
        topic_settings={"web": {"max.message.bytes": "8000000"}},
    )

    assert "max.message.bytes of web" in only(facts).problem


def test_advice_on_segments_ends_the_finding() -> None:
    for settings in (
        {"retention.bytes": "1000", "segment.bytes": str(GB)},
        {"retention.ms": "1000", "segment.ms": "604800000"},
    ):
        advice = only(replace(SOUND, topic_settings={"web": settings})).command
        key, value = advice.split()[-1].split("=")

        assert examine(replace(SOUND, topic_settings={"web": {**settings, key: value}})) == []


def behind(name: str) -> Facts:
    return replace(SOUND, backlogs={name: Backlog(age_ms=3_600_000, partitions=())})


def test_name_of_a_group_is_one_argument_of_the_command() -> None:
    assert shlex.split(only(behind("-a; b")).command)[3:] == ["--", "-a; b"]


def test_name_of_a_group_does_not_steer_the_terminal() -> None:
    facts = behind("a\n\x1b[2J")

    assert all(line.isprintable() for line in report(facts, examine(facts)))


@pytest.mark.parametrize(
    ("in_use", "severity"), [((), Severity.WARNING), (("web-0",), Severity.ERROR)]
)
def test_damaging_disk_is_named_and_is_an_error_while_it_stops_consumers(in_use, severity):
    directory = LogDirectory(
        path="/data",
        error=None,
        total_bytes=1000 * GB,
        usable_bytes=500 * GB,
        partitions=(),
        damaged_files=1,
        damaged_partitions=in_use,
    )
    answer = replace(answered(0), broker=replace(answered(0).broker, log_directories=(directory,)))

    found = only(replace(SOUND, answers={**SOUND.answers, 0: answer}))

    assert found.severity is severity
    assert found.problem.startswith("The disk of broker 0 with /data has damaged 1 file")


def test_broker_that_is_fenced_for_a_stalled_disk_is_reported_with_that_reason() -> None:
    stall = DiskStalledError("the disk that holds /data is stalled")
    directory = LogDirectory(
        path="/data",
        error=stall,
        total_bytes=1000 * GB,
        usable_bytes=500 * GB,
        partitions=(),
        is_stalled=True,
    )
    answer = replace(answered(0), broker=replace(answered(0).broker, log_directories=(directory,)))
    cluster = replace(SOUND.cluster, brokers=(replace(BROKERS[0], is_fenced=True), *BROKERS[1:]))

    found = only(replace(SOUND, cluster=cluster, answers={**SOUND.answers, 0: answer}))

    assert found.severity is Severity.ERROR
    assert found.problem == "Broker 0 takes no records: the disk that holds /data is stalled."


def test_broker_that_the_user_may_not_describe_is_not_reported_as_down() -> None:
    assert examine(replace(SOUND, answers={}, hidden_brokers=frozenset(range(3)))) == []


def archiving(*, free=500 * GB, **changes):
    """Broker 0 leads web-0, which is archived."""
    status = replace(
        ArchiveStatus(
            archived_bytes=9 * GB,
            end_offset=900,
            local_start_offset=800,
            waiting_bytes=2 * GB,
            waiting_ms=5_000,
            upload_error="",
        ),
        **changes,
    )
    hosted = HostedPartition(
        topic_partition=TopicPartition("web", 0),
        size_bytes=3 * GB,
        segments=3,
        log_start_offset=0,
        log_end_offset=999,
        durable_end_offset=999,
        high_watermark=999,
        archive=status,
    )
    answer = answered(0)
    directory = LogDirectory(
        path="/data", error=None, total_bytes=1000 * GB, usable_bytes=free, partitions=(hosted,)
    )
    answer = replace(answer, broker=replace(answer.broker, log_directories=(directory,)))
    return replace(SOUND, answers={**SOUND.answers, 0: answer})


def test_an_upload_in_progress_is_not_a_finding():
    assert examine(archiving()) == []


def test_a_segment_that_has_waited_ten_minutes_for_its_upload_is_a_warning():
    finding = only(archiving(waiting_ms=600_000))

    assert (finding.check, finding.topics) == ("archive", ("web",))
    assert finding.problem.startswith("Archiving of web-0 is behind (2.0 GB waiting for 10 min")


def test_a_failed_upload_is_reported_at_once_with_its_reason():
    assert "no such bucket" in only(archiving(upload_error="no such bucket")).problem


def test_objects_that_are_not_deleted_are_reported_with_the_reason():
    assert "another cluster" in only(archiving(deletion_error="another cluster uses it")).problem


def test_unreadable_objects_are_one_error_with_the_first_cause_and_their_number():
    finding = only(archiving(unreadable_objects=3, read_error="cannot read offsets 0 to 9"))

    assert (finding.severity, finding.topics) == (Severity.ERROR, ("web",))
    assert finding.problem == "Cannot read offsets 0 to 9. In all, 3 objects of web-0 failed."


def test_a_topic_that_enables_the_archive_in_vain_is_a_warning():
    enabled = {"web": {**SOUND.topic_settings["web"], "remote.storage.enable": "true"}}

    assert "has no effect on web" in only(replace(SOUND, topic_settings=enabled)).problem
    assert examine(replace(archiving(), topic_settings=enabled)) == []
