"""Commands that change a cluster ask it for the right thing and say what came of it."""

import json
from collections.abc import Iterator

import pytest

from ottla.cli.main import run
from tests.client.served import ServedCluster

CaptureFixture = pytest.CaptureFixture[str]


@pytest.fixture(scope="module")
def served() -> Iterator[ServedCluster]:
    with ServedCluster() as cluster:
        yield cluster


def done(served: ServedCluster, capsys: CaptureFixture, *arguments: str) -> str:
    """Run a command that succeeds; return what it prints."""
    assert run(["--bootstrap", served.bootstrap, *arguments]) == 0, capsys.readouterr().err
    return capsys.readouterr().out


def refused(served: ServedCluster, capsys: CaptureFixture, *arguments: str) -> str:
    """Run a command that fails; return what it says."""
    assert run(["--bootstrap", served.bootstrap, *arguments]) == 1
    return capsys.readouterr().err


# --- Brokers --------------------------------------------------------------------------


def test_undrain_takes_a_drain_back(served: ServedCluster, capsys: CaptureFixture) -> None:
    assert "broker 7 can have replicas again" in done(served, capsys, "cluster", "undrain", "7")
    assert served.do(lambda cluster: ("draining", 7, False) in cluster.changes)


def test_remove_has_a_broker_forgotten(served: ServedCluster, capsys: CaptureFixture) -> None:
    assert done(served, capsys, "cluster", "remove", "7") == "removed broker 7\n"
    assert served.do(lambda cluster: ("unregistered", 7) in cluster.changes)


def test_upgrade_is_finished_once(served: ServedCluster, capsys: CaptureFixture) -> None:
    served.do(lambda cluster: setattr(cluster, "metadata_level", 1))

    done(served, capsys, "cluster", "finish-upgrade", "--dry-run")
    assert served.do(lambda cluster: cluster.metadata_level) == 1
    raised = done(served, capsys, "cluster", "finish-upgrade", "--yes")
    assert raised == "the cluster is at metadata level 2\n"
    assert served.do(lambda cluster: cluster.metadata_level) == 2
    assert "nothing to finish" in done(served, capsys, "cluster", "finish-upgrade")


@pytest.mark.parametrize("level", [1, 2], ids=["level to raise", "latest of the broker asked"])
def test_upgrade_is_not_finished_half_way(capsys, level):
    with ServedCluster(brokers=2) as served:
        served.do(lambda cluster: setattr(cluster, "metadata_level", level))
        served.do(lambda cluster: setattr(cluster.brokers[-1], "version", "10.0"))

        said = refused(served, capsys, "cluster", "finish-upgrade", "--yes")

        assert "the brokers have different versions (9.9 on broker" in said
        assert served.do(lambda cluster: cluster.metadata_level) == level


def test_nothing_is_done_without_a_terminal(served: ServedCluster, capsys: CaptureFixture) -> None:
    said = refused(served, capsys, "cluster", "readmit-voter", "2")

    assert "offers" not in said
    assert "6e6577" in said  # the directory that it comes with
    assert "nothing was changed: there is no terminal to confirm at; add --yes" in said
    assert not served.do(lambda cluster: [c for c in cluster.changes if c[0] == "readmitted"])


@pytest.mark.parametrize(
    ("voter", "message"),
    [("9", "broker 9 is not a voter"), ("1", "broker 1 does not need to be readmitted")],
)
def test_only_a_voter_that_is_refused_is_readmitted(
    served: ServedCluster, capsys: CaptureFixture, voter: str, message: str
) -> None:
    assert message in refused(served, capsys, "cluster", "readmit-voter", voter, "--yes")


def test_voters_are_listed_with_their_state(served, capsys):
    assert json.loads(done(served, capsys, "cluster", "voters", "list", "--json")) == [
        {"broker_id": 1, "role": "controller", "state": "connected"},
        {"broker_id": 2, "role": "voter", "state": "rejected: lost its data"},
    ]


def test_voters_are_added_first_and_the_controller_is_removed_last(capsys):
    with ServedCluster(brokers=3) as served:
        assert run(["--bootstrap", served.bootstrap, "cluster", "voters", "set", "3", "--yes"]) == 0

        changes = served.do(lambda cluster: list(cluster.changes))

    printed = capsys.readouterr()
    assert changes == [("added", 3), ("removed", 2), ("removed", 1)]
    assert printed.out == "the voters are now 3\n"
    assert "with one voter, there is no controller while it is down" in printed.err


def test_change_that_fails_at_two_voters_warns_that_both_are_needed(capsys):
    with ServedCluster(brokers=3) as served:
        served.do(lambda cluster: cluster.changes.append(("stays voter", 1)))

        printed = refused(served, capsys, "cluster", "voters", "set", "3", "--yes")

    assert "voters: 1,3\nstopped at two voters" in printed


def test_voters_stay_unchanged_if_one_of_the_new_ones_does_not_exist(served, capsys):
    assert "there is no broker 9" in refused(served, capsys, "cluster", "voters", "set", "1,2,9")
    assert not served.do(lambda cluster: [c for c in cluster.changes if c[0] == "added"])


@pytest.mark.parametrize("voters", ["", "1,1,2", "one"])
def test_invalid_list_of_voters_is_a_usage_error(served, voters):
    assert run(["--bootstrap", served.bootstrap, "cluster", "voters", "set", voters]) == 2


# --- Moves ----------------------------------------------------------------------------


def test_partition_is_moved_where_one_says(served: ServedCluster, capsys: CaptureFixture) -> None:
    arguments = ("topic", "reassign", "web", "--partition", "0", "--replicas", "1,3")

    document = json.loads(done(served, capsys, *arguments, "--no-wait", "--json"))

    assert document == {"begun": ["web-0"]}
    assert served.do(lambda cluster: list(cluster.topics["web"][0].replicas)) == [1, 3]


def test_partition_that_is_not_there_is_not_moved(
    served: ServedCluster, capsys: CaptureFixture
) -> None:
    arguments = ("topic", "reassign", "web", "--partition", "99", "--replicas", "1")

    assert "web-99" in refused(served, capsys, *arguments)


def test_where_nothing_moves_nothing_is_cancelled(
    served: ServedCluster, capsys: CaptureFixture
) -> None:
    printed = done(served, capsys, "cluster", "rebalance", "--cancel")

    assert printed == "no reassignment is in progress\n"
    assert done(served, capsys, "topic", "reassign", "web", "--cancel") == printed


def test_rebalance_of_a_broker_that_does_not_exist_fails(served, capsys):
    assert "broker 77 does not exist" in refused(
        served, capsys, "cluster", "rebalance", "--brokers", "77"
    )


def test_dry_run_prints_the_plan_and_moves_nothing(capsys: CaptureFixture) -> None:
    with ServedCluster(brokers=2) as served:
        served.do(put_everything_on_broker_1)

        plan = json.loads(done(served, capsys, "cluster", "drain", "1", "--dry-run", "--json"))

        assert {tuple(move["replicas"]) for move in plan["moves"]} == {(2,)}
        assert [load["replicas"] for load in plan["brokers"]] == [0, len(plan["moves"])]
        assert served.do(lambda cluster: list(cluster.topics["web"][0].replicas)) == [1]


def test_drain_that_can_move_nothing_fails_and_changes_nothing(capsys):
    with ServedCluster() as served:
        served.do(put_everything_on_broker_1)

        status = run(["--bootstrap", served.bootstrap, "cluster", "drain", "1", "--yes", "--json"])

        printed = capsys.readouterr()
        assert (status, served.do(lambda cluster: cluster.changes)) == (1, [])
        assert json.loads(printed.out.splitlines()[1]) == {"moved": [], "not_moved": []}
        assert "nothing was changed" in printed.err


def test_empty_broker_stays_draining_so_that_it_can_be_removed(capsys):
    with ServedCluster(brokers=2) as served:
        served.do(put_everything_on_broker_1)

        done(served, capsys, "cluster", "drain", "2", "--yes")

        assert served.do(lambda cluster: ("draining", 2, True) in cluster.changes)


def put_everything_on_broker_1(cluster):
    for partitions in cluster.topics.values():
        for partition in partitions:
            partition.replicas, partition.leader = [1], 1


@pytest.mark.parametrize(
    "arguments",
    [
        ["topic", "reassign", "web"],
        ["topic", "reassign", "web", "--partition", "0"],
        ["topic", "reassign", "web", "--partition", "0", "--replicas", "one"],
        ["topic", "reassign", "web", "--replicas", "1", "--cancel"],
        ["cluster", "rebalance", "--brokers", "0;1"],
        ["cluster", "drain"],
        ["cluster", "config", "set", "retention"],
    ],
    ids=" ".join,
)
def test_command_line_that_makes_no_sense_is_refused(
    capsys: CaptureFixture, arguments: list[str]
) -> None:
    assert run(arguments) == 2
    assert capsys.readouterr().err.startswith("ottla: ")


# --- Leaders --------------------------------------------------------------------------


def test_without_partitions_that_lack_a_leader_nothing_is_lost(
    served: ServedCluster, capsys: CaptureFixture
) -> None:
    printed = done(served, capsys, "cluster", "elect-leaders", "--unclean")

    assert printed.startswith("nothing to elect")


def test_broker_without_a_replica_is_rejected_as_leader(served, capsys):
    arguments = ("cluster", "elect-leaders", "--unclean", "--topic", "web", "--leader", "7", "-y")

    assert "broker 7 has no replica of web; specify one of" in refused(served, capsys, *arguments)


# --- Settings -------------------------------------------------------------------------


def test_setting_of_all_brokers_is_set_listed_and_unset(
    served: ServedCluster, capsys: CaptureFixture
) -> None:
    assert "all brokers" in done(served, capsys, "cluster", "config", "set", "retention.ms=5")
    listed = json.loads(done(served, capsys, "cluster", "config", "list", "--json"))
    done(served, capsys, "cluster", "config", "unset", "retention.ms")

    assert listed["retention.ms"]["value"] == "5"
    assert json.loads(done(served, capsys, "cluster", "config", "list", "--json")) == {}


def test_setting_of_one_broker_is_its_own(served: ServedCluster, capsys: CaptureFixture) -> None:
    done(served, capsys, "cluster", "config", "set", "retention.ms=6", "--broker", "1")

    assert served.do(lambda cluster: cluster.configs["BROKER", "1"]) == {"retention.ms": "6"}
    assert "retention.ms\t6" in done(served, capsys, "cluster", "config", "list", "--broker", "1")


def test_setting_that_is_refused_is_said(served: ServedCluster, capsys: CaptureFixture) -> None:
    said = refused(served, capsys, "cluster", "config", "set", "no.such=1")

    assert said == "ottla: there is no setting no.such\n"
