"""The status of a cluster says who does what and what is in trouble, to people and to programs."""

import io
import json
import re
from collections.abc import Sequence
from contextlib import redirect_stdout
from uuid import UUID

import pytest

from ottla.cli.cluster.admin import _say_what_there_is
from ottla.cli.cluster.status_output import LISTED_MAX, print_status, print_status_json
from ottla.client.addresses import Address
from ottla.client.admin.values import (
    BrokerAddress,
    ClusterDescription,
    PartitionDescription,
    ReportedLog,
    TopicDescription,
)
from ottla.model.administration import (
    BrokerDescription,
    LogDirectory,
    QuorumDescription,
    QuorumNode,
)
from ottla.model.demotion import Demotion, DemotionCause
from ottla.model.errors import StorageError
from ottla.model.ids import TopicPartition
from ottla.model.limits import REPORTED_LOGS_MAX
from ottla.model.replacing import replace
from ottla.tools.health.status import ClusterStatus, KeptStatus, cluster_status

CaptureFixture = pytest.CaptureFixture[str]


def broker(number: int, **more: bool) -> BrokerAddress:
    return BrokerAddress(
        broker_id=number,
        address=Address("b", 7092 + number),
        rack="",
        **{"is_fenced": False, **more},
    )


def partition(
    number: int,
    *,
    leader: int = 0,
    in_sync: Sequence[int] = (0, 1, 2),
    replicas: Sequence[int] = (0, 1, 2),
    adding: Sequence[int] = (),
) -> PartitionDescription:
    return PartitionDescription(
        partition=number,
        leader=leader,
        leader_epoch=1,
        replicas=tuple(replicas),
        in_sync_replicas=tuple(in_sync),
        eligible_leader_replicas=(),
        log_start_offset=0,
        high_watermark=0,
        size_bytes=0,
        adding_replicas=tuple(adding),
    )


def node(
    number: int, *, voter: bool = True, linked: bool = True, wiped: bool = False
) -> QuorumNode:
    return QuorumNode(
        broker_id=number,
        is_voter=voter,
        is_connected=linked,
        offered_directory_id=b"d" * 16 if wiped else None,
    )


def status(
    *partitions: PartitionDescription,
    brokers: Sequence[BrokerAddress] | None = None,
    nodes: Sequence[QuorumNode] | None = None,
    controller: int = 1,
    offline: int = 0,
    described: Sequence[BrokerDescription] = (),
    min_insync: int = 2,
) -> ClusterStatus:
    return cluster_status(
        ClusterDescription(
            cluster_id="c",
            controller_id=controller,
            brokers=tuple([broker(i) for i in range(3)] if brokers is None else brokers),
            topics=1,
            partitions=len(partitions),
            under_replicated_partitions=0,
            offline_partitions=offline,
            metadata_offset=9,
        ),
        [
            TopicDescription(
                name="web", topic_id=UUID(int=1), is_internal=False, partitions=partitions
            )
        ],
        QuorumDescription(
            leader_id=controller,
            term=4,
            applied_index=9,
            nodes=tuple([node(i) for i in range(3)] if nodes is None else nodes),
        ),
        described=described,
        min_insync={"web": min_insync},
    )


# --- What is found out ----------------------------------------------------------------


def test_leaders_and_replicas_are_counted() -> None:
    found = status(partition(0), partition(1, leader=1), partition(2, replicas=(0, 1)))

    assert [(each.leaders, each.replicas) for each in found.brokers] == [(2, 3), (1, 3), (0, 2)]


@pytest.mark.parametrize(
    ("flags", "state"),
    [
        ({}, "serving"),
        ({"is_draining": True}, "draining"),
        ({"is_draining": True, "is_shutting_down": True}, "stopping"),
        ({"is_fenced": True, "is_shutting_down": True}, "fenced"),
    ],
)
def test_state_of_a_broker_is_what_hinders_it_most(flags: dict[str, bool], state: str) -> None:
    assert status(brokers=[broker(0, **flags)]).brokers[0].state == state


def test_broker_with_a_full_disk_is_not_shown_as_stopping() -> None:
    directory = LogDirectory(
        path="/data",
        error=StorageError("no space"),
        total_bytes=100,
        usable_bytes=0,
        partitions=(),
        is_full=True,
    )
    found = status(
        brokers=[broker(0, is_shutting_down=True), broker(1, is_shutting_down=True)],
        described=[
            BrokerDescription(
                broker_id=0, version="", started_at_ms=0, log_directories=(directory,)
            )
        ],
    )

    assert [each.state for each in found.brokers[:2]] == ["full", "stopping"]


def test_demotion_is_printed_with_its_cause_and_leaves_the_cluster_available(capsys) -> None:
    demotion = Demotion(cause=DemotionCause.DISK, reason="broker 2 is slow", since_ms=60_000)
    found = status(brokers=[broker(0), broker(1), replace(broker(2), demotion=demotion)])
    said = "Broker 2 is slow; it was demoted at 00:01 UTC on 1970-01-01 (cause: disk)"

    print_status(found)
    assert f"\tdemoted\t0\t0\tvoter\ndemoted\t2\tdisk\t60000\t{said}\n" in capsys.readouterr().out
    print_status_json(found)
    assert json.loads(capsys.readouterr().out)["demotions"] == [
        {"broker_id": 2, "cause": "disk", "since_ms": 60_000, "description": said}
    ]
    assert found.is_available


def test_part_in_the_quorum_is_reported() -> None:
    found = status(
        brokers=[broker(i) for i in range(4)],
        nodes=[node(0, linked=False), node(1), node(2, linked=False, wiped=True)],
    )

    assert [each.metadata for each in found.brokers] == [
        "voter, not linked",
        "leader",
        "refused: lost its data",
        "observer",
    ]
    assert (found.quorum.linked, found.quorum.wiped) == ((1,), (2,))


def test_voter_that_never_registered_is_not_forgotten() -> None:
    found = status(brokers=[broker(0), broker(1)])

    assert [(each.broker_id, each.state) for each in found.brokers][2] == (2, "unknown")


def test_partition_without_a_leader_is_offline_and_nothing_else() -> None:
    found = status(partition(0, leader=-1, in_sync=()), partition(1))

    assert [each.name for each in found.offline] == ["web-0"]
    assert found.under_replicated == ()
    assert not found.is_available


def test_partition_that_lacks_a_copy_is_under_replicated_and_available() -> None:
    found = status(partition(0, in_sync=(0, 2)), partition(1))

    assert [each.name for each in found.under_replicated] == ["web-0"]
    assert found.is_available


def test_replica_that_is_on_its_way_is_not_missing() -> None:
    found = status(partition(0, replicas=(0, 1, 2, 3), adding=(3,), in_sync=(0, 1, 2)))

    assert found.under_replicated == ()
    assert found.moving == 1


def test_cluster_without_a_controller_is_not_available() -> None:
    assert not status(partition(0), controller=-1).is_available


@pytest.mark.parametrize("leader_id", [-1, 2])
def test_controller_that_leads_the_quorum_no_more_is_none(leader_id) -> None:
    found = status(partition(0), controller=1)

    assert not replace(found, quorum=replace(found.quorum, leader_id=leader_id)).is_available


def with_full_disk(broker_id: int) -> list[BrokerDescription]:
    directory = LogDirectory(
        path="/data",
        total_bytes=9,
        usable_bytes=0,
        partitions=(),
        error=StorageError("full"),
        is_full=True,
    )
    return [
        BrokerDescription(
            broker_id=broker_id, version="", started_at_ms=0, log_directories=(directory,)
        )
    ]


@pytest.mark.parametrize(
    ("state", "full", "is_writable"),
    [
        (partition(0, in_sync=(0,)), None, False),
        (partition(0, in_sync=(0,), replicas=(0,)), None, True),
        (partition(0), 0, False),
        (partition(0), 1, True),
        (partition(0, in_sync=(0, 1)), 1, False),
    ],
)
def test_partition_that_rejects_writes_fails_the_status(state, full, is_writable) -> None:
    found = status(state, described=() if full is None else with_full_disk(full))

    assert (found.is_available, len(found.unwritable)) == (is_writable, int(not is_writable))


def test_broker_that_reaches_no_majority_speaks_of_no_available_cluster() -> None:
    assert not status(
        partition(0), nodes=[node(0), node(1, linked=False), node(2, linked=False)]
    ).is_available


def test_loss_of_one_voter_is_survived() -> None:
    assert status(partition(0), nodes=[node(0), node(1), node(2, linked=False)]).is_available


def test_log_that_its_leader_cannot_open_is_counted() -> None:
    found = status(partition(0), offline=1)

    assert (found.offline_partitions, found.is_available) == (1, False)


# --- What is printed ------------------------------------------------------------------


def test_lines_of_a_pipe_begin_with_their_kind(capsys: CaptureFixture) -> None:
    print_status(status(partition(0, in_sync=(0, 1)), partition(1, leader=-1, in_sync=())))

    assert capsys.readouterr().out == (
        "cluster\tc\t1\t1\t2\t1\t1\t0\n"
        "quorum\t1\t4\t0,1,2\t0,1,2\n"
        "broker\t0\tb:7092\t\tserving\t1\t2\tvoter\n"
        "broker\t1\tb:7093\t\tserving\t0\t2\tleader\n"
        "broker\t2\tb:7094\t\tserving\t0\t2\tvoter\n"
        "offline\tweb-1\tnone\t0,1,2\t\n"
        "under-replicated\tweb-0\t0\t0,1,2\t0,1\n"
    )


def test_upgrade_that_is_not_finished_is_said_with_the_versions(capsys: CaptureFixture) -> None:
    brokers = [replace(broker(0), version="0.2.0"), broker(1), broker(2)]
    found = replace(status(partition(0), brokers=brokers), latest_metadata_level=2)

    print_status(found)

    assert capsys.readouterr().out.endswith("upgrade\t1\t2\t0.2.0 on 0, unknown on 1,2\n")


def test_kept_records_are_named_with_their_broker(capsys: CaptureFixture) -> None:
    kept = KeptStatus(
        partition="web-0", broker_id=2, first_offset=80, size_bytes=5_000, path="/data/web-0.x"
    )
    found = replace(status(partition(0)), kept_truncations=(kept,))

    print_status(found)

    assert capsys.readouterr().out.endswith("kept\tweb-0\t2\t80\t5000\t/data/web-0.x\n")
    assert "ottla log dump --records" in seen(found)


def test_programs_get_a_document(capsys: CaptureFixture) -> None:
    print_status_json(status(partition(0, in_sync=(0, 1))))

    document = json.loads(capsys.readouterr().out)
    assert document["quorum"]["leader_id"] == 1
    assert document["brokers"][2]["state"] == "serving"
    assert document["under_replicated"] == [
        {
            "topic": "web",
            "partition": 0,
            "leader": 0,
            "replicas": [0, 1, 2],
            "in_sync_replicas": [0, 1],
        }
    ]


class Terminal(io.StringIO):
    """What a person sees."""

    def isatty(self) -> bool:
        return True


def seen(found: ClusterStatus) -> str:
    with redirect_stdout(Terminal()) as terminal:
        print_status(found)
    return terminal.getvalue()


def test_person_sees_who_leads_and_that_all_is_well() -> None:
    text = seen(status(partition(0), partition(1)))

    assert "quorum      broker 1 leads, term 4, 3 of 3 voters connected\n" in text
    assert "partitions  2, all healthy\n" in text
    assert "b:7093" in text


def test_person_is_spared_the_rest_of_a_long_list() -> None:
    text = seen(status(*(partition(number, in_sync=(0, 1)) for number in range(LISTED_MAX + 5))))

    assert "25, 25 under-replicated" in text
    assert f"web-{LISTED_MAX - 1} " in text
    assert f"web-{LISTED_MAX} " not in text
    assert "and 5 more" in text


def on_servers(dead: Sequence[int]) -> ClusterStatus:
    brokers = [
        BrokerAddress(
            broker_id=at,
            address=Address("ab"[at % 2], 7092 + at // 2),
            rack=f"r{at % 2}",
            is_fenced=at in dead,
        )
        for at in range(4)
    ]
    return status(brokers=brokers)


def test_person_sees_brokers_by_server_and_which_server_is_down() -> None:
    text = " ".join(re.sub("\x1b.*?m", "", seen(on_servers(dead=(0, 1, 3)))).split())

    assert "a 0 7092 fenced 0 0 voter rack r0 2 7093 serving 0 0 voter b 1 7092" in text
    assert re.findall(r"Server (\w+) is down", text) == ["b"]


def test_programs_get_the_servers_after_the_brokers(capsys: CaptureFixture) -> None:
    print_status(on_servers(dead=(1,)))
    print_status_json(on_servers(dead=(1,)))

    *_, first, second, as_json = capsys.readouterr().out.splitlines()
    assert (first, second) == ("server\ta\tr0\t0,2\t", "server\tb\tr1\t1,3\t1")
    assert json.loads(as_json)["servers"][1] == {"name": "b", "rack": "r1", "broker_ids": [1, 3]}


def test_serving_broker_that_was_not_described_is_named(capsys: CaptureFixture) -> None:
    print_status(
        status(
            described=[
                BrokerDescription(
                    broker_id=each, version="0.7.0", started_at_ms=0, log_directories=()
                )
                for each in (0, 1)
            ]
        )
    )

    assert "omits the disks and kept records of broker 2," in capsys.readouterr().err


def test_kept_records_beyond_the_table_are_counted() -> None:
    kept = KeptStatus(partition="web-0", broker_id=0, first_offset=0, size_bytes=1, path="kept")

    assert "and 3 more" in seen(replace(status(), kept_truncations=(kept,) * (LISTED_MAX + 3)))


def test_unclean_election_does_not_judge_partitions_beyond_the_list(capsys: CaptureFixture) -> None:
    partitions = [TopicPartition("web", number) for number in range(REPORTED_LOGS_MAX + 1)]
    logs = [
        ReportedLog(
            topic_partition=each, broker_id=0, end_offset=5, high_watermark=5, condition="sound"
        )
        for each in partitions[:REPORTED_LOGS_MAX]
    ]

    _say_what_there_is(partitions, logs)

    said = capsys.readouterr().err
    assert "the losses of 2 partitions are not shown" in said
    assert "no replica has reported" not in said
