"""Implements ``ottla cluster moves``.

A terminal gets a table of goals and a table of moves. A pipe gets one line for each, with its kind
first and tabs between the cells::

    goal  description  partitions waiting  problem
    move  partition  replicas before  replicas after  bytes copied  bytes in all  problem
"""

import sys
from collections.abc import Sequence

from ottla.cli.admin_call import with_admin
from ottla.cli.cluster.moves_progress import MovesProgress
from ottla.cli.cluster.reassignment_run import wait_for_moves
from ottla.cli.connection import Connection
from ottla.cli.output import ByteCount, print_json, print_table, say
from ottla.client.admin.admin import Admin
from ottla.model.moves import GoalProgress, MoveProgress, MovesDescription


def show_moves(connection: Connection, *, wait: bool, as_json: bool) -> None:
    """Print the goals and the moves in progress, and ``wait`` until none is left."""

    async def call(admin: Admin) -> None:
        described = await admin.describe_moves()
        _print(described, as_json=as_json)
        if wait and (described.goals or described.moves):
            with MovesProgress(total=0) as progress:
                await wait_for_moves(admin, progress, goals=lambda _: True, moves=lambda _: True)
            say("all moves have ended")

    with_admin(connection, call)


def _print(described: MovesDescription, *, as_json: bool) -> None:
    goals, moves = list(map(_goal_row, described.goals)), list(map(_move_row, described.moves))
    if as_json:
        print_json(_as_document(described))
    elif not goals and not moves:
        say("no replicas are being moved")
    elif not sys.stdout.isatty():
        print_table((), [*(("goal", *row) for row in goals), *(("move", *row) for row in moves)])
    else:
        if goals:
            print_table(("goal", "partitions waiting", "waiting because"), goals)
        if moves:
            print_table(("partition", "from", "to", "copied", "of", "waiting because"), moves)


def _goal_row(each: GoalProgress) -> Sequence[object]:
    waiting = each.waiting_partitions
    return (str(each.goal), "?" if waiting is None else waiting, each.problem)


def _move_row(move: MoveProgress) -> Sequence[object]:
    return (
        str(move.topic_partition),
        ",".join(map(str, move.replicas_before)),
        ",".join(map(str, move.replicas)),
        ByteCount(move.copied_bytes),
        ByteCount(move.total_bytes),
        move.problem,
    )


def _as_document(described: MovesDescription) -> dict[str, object]:
    return {
        "goals": [
            {
                "kind": each.goal.kind.name.lower(),
                "brokers": each.goal.brokers,
                "topic": each.goal.topic or None,
                "replication_factor": each.goal.replication_factor or None,
                "waiting_partitions": each.waiting_partitions,
                "problem": each.problem or None,
            }
            for each in described.goals
        ],
        "moves": [
            {
                "topic": move.topic_partition.topic,
                "partition": move.topic_partition.partition,
                "replicas_before": move.replicas_before,
                "replicas": move.replicas,
                "copied_bytes": move.copied_bytes,
                "total_bytes": move.total_bytes,
                "problem": move.problem or None,
            }
            for move in described.moves
        ],
    }
