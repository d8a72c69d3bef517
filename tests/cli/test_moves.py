"""A command shows what a plan changes, reports the progress, and knows which moves were made."""

from contextlib import redirect_stdout

from ottla.cli.cluster.moves_progress import MovesProgress
from ottla.cli.cluster.reassignment import BrokerLoad, outcome_of_plan, plan_for
from ottla.cli.cluster.reassignment_output import print_plan, summary
from ottla.controller.requests import CancelMoves, DescribeMoves, StartMoves
from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.replacing import replace
from tests.cli.test_cluster_status import Terminal
from tests.controller.moving import cluster

DRAIN = MoveGoal(MoveGoalKind.DRAIN, brokers=(1,), at_once=2)


def web(*numbers):
    return [TopicPartition("web", number) for number in numbers]


def draining(goal=DRAIN):
    """Return a cluster that moves three partitions from broker 1 to broker 2, and the plan."""
    metadata = cluster(1, 3, 1)
    metadata.start(2)
    metadata.resize("web", 1_000_000, 2_000_000, 500)
    plan = plan_for(goal, metadata.machine.image, {})
    metadata.submit(StartMoves(goal=goal))
    return metadata, plan


def progress_of(metadata):
    described = metadata.submit(DescribeMoves())
    progress = MovesProgress(total=3)
    progress.show(described.goals[:1], described.moves)
    return progress


def test_load_is_reported_before_and_after():
    assert draining()[1].loads == [
        BrokerLoad(1, replicas_before=3, replicas=0, leaders_before=3, leaders=0),
        BrokerLoad(2, replicas_before=0, replicas=3, leaders_before=0, leaders=3),
    ]


def test_summary_counts_each_copy_that_is_made():
    metadata = cluster(1, 1, 1)
    metadata.start(2)
    metadata.start(3)
    plan = plan_for(MoveGoal(MoveGoalKind.GROW, replication_factor=3), metadata.machine.image, {})

    assert "excluding partitions of unknown size" in summary(plan)
    assert summary(replace(plan, sizes={web(0)[0]: 1_000})) == "1 partition to copy, 2.0 kB"


def test_progress_shows_the_copied_bytes_once_they_are_measured():
    metadata, _ = draining()
    assert progress_of(metadata).text == "moved 0 of 3 partitions"
    metadata.step()
    metadata.step()
    assert progress_of(metadata).text == "moved 0 of 3 partitions; in progress: web-0, web-1"

    metadata.copied[web(1)[0]] = 1_200_000
    metadata.step(after_ms=2_000)

    assert progress_of(metadata).text.endswith("web-1, 1.2 MB of 3.0 MB")


def test_progress_names_the_reason_for_waiting():
    metadata, _ = draining()
    metadata.step()
    metadata.fence(2)

    assert progress_of(metadata).text.endswith("; waiting because broker 2 is down")


def test_interrupted_command_says_what_continues():
    metadata, _ = draining(replace(DRAIN, at_once=1))
    metadata.run(seconds=1)
    metadata.step()

    progress = progress_of(metadata)

    assert progress.interrupted(continues=False) == (
        "interrupted: 1 of 3 partitions have moved; web-1 will finish in the background; "
        "1 did not start"
    )
    assert progress.interrupted(continues=True).endswith("moves the others in the background")


def test_outcome_lists_the_moves_of_a_cancelled_goal_as_not_made():
    metadata, plan = draining()
    metadata.run(seconds=1)
    metadata.submit(CancelMoves())

    outcome = outcome_of_plan(plan, metadata.machine.image, {})

    assert (outcome.moved, outcome.not_moved) == (web(0, 1), web(2))


def test_outcome_lists_the_partitions_of_a_deleted_topic_as_not_moved():
    metadata, plan = draining()
    metadata.delete("web")

    assert outcome_of_plan(plan, metadata.machine.image, {}).not_moved == web(0, 1, 2)


def test_goal_that_the_controller_reached_by_other_moves_is_no_failure():
    metadata = cluster(1, 2, 1)
    metadata.start(2)
    plan = plan_for(MoveGoal(MoveGoalKind.REBALANCE), metadata.machine.image, {})
    assert [move.topic_partition for move in plan.moves] == web(0)

    metadata.move("web", 2, number=1)

    outcome = outcome_of_plan(plan, metadata.machine.image, {})
    assert (outcome.moved, outcome.not_moved) == (web(1), [])


def rows_at_a_terminal(plan):
    with redirect_stdout(Terminal()) as terminal:
        print_plan(plan, as_json=False)
    return [" ".join(line.split()) for line in terminal.getvalue().splitlines()]


def test_terminal_shows_the_brokers_and_the_size_of_each_move():
    plan = replace(draining()[1], sizes={web(0)[0]: 1_000_000})

    assert {"web-0 1 2 1.0 MB", "web-1 1 2 ?"} <= set(rows_at_a_terminal(plan))


def test_terminal_shows_the_leaders_of_a_move_that_only_reorders_replicas():
    _, plan = draining()
    move = replace(plan.moves[0], replicas_before=(1, 2), replicas=(2, 1))

    rows = rows_at_a_terminal(replace(plan, moves=[move]))

    assert f"{move.topic_partition} led by 1 led by 2" in rows
