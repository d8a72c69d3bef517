"""Implements ``ottla topic reassign``, and ``ottla topic alter --replication-factor``."""

from collections.abc import Collection, Sequence

from ottla.cli.admin_call import with_admin
from ottla.cli.cluster.cluster_view import look_at
from ottla.cli.cluster.reassignment import Plan
from ottla.cli.cluster.reassignment_output import summary
from ottla.cli.cluster.reassignment_run import cancel_all, carry_out, make_plan, wait_for
from ottla.cli.cluster.reassignment_run import reassign as begin_moves
from ottla.cli.cluster.rebalance import report, report_cancelled
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, say
from ottla.cli.previewed_topics import PreviewedTopics
from ottla.client.admin.admin import Admin
from ottla.controller.move_watch import down_brokers, moves_in_progress
from ottla.model.administration import PlannedMove
from ottla.model.errors import OttlaError
from ottla.model.ids import TopicPartition
from ottla.model.moves import MoveGoal, MoveGoalKind, added_replicas
from ottla.model.wording import counted
from ottla.tools.stakes.topic_records import stakes_of
from ottla.tools.stakes.topic_risks import Risk


def reassign(
    connection: Connection,
    topic: str,
    partitions: Sequence[int],
    replicas: Sequence[int],
    *,
    wait: bool,
    yes: bool,
    as_json: bool,
) -> None:
    """Move partitions to brokers, and ``wait`` until they are there."""

    async def plan(admin: Admin) -> tuple[list[PlannedMove], list[str]]:
        await admin.describe_topics([topic])  # raises if it does not exist
        image = await look_at(admin)
        moves = []
        for number in dict.fromkeys(partitions):
            name = TopicPartition(topic, number)
            before = () if (partition := image.partition(name)) is None else partition.replicas
            moves.append(
                PlannedMove(topic_partition=name, replicas_before=before, replicas=tuple(replicas))
            )
        down = down_brokers(image, (each for move in moves for each in added_replicas(move)))
        if down and wait:
            raise CommandError(
                f"{down}, so the reassignment could not finish (nothing was changed); restart it, "
                "choose other --replicas, or add --no-wait to copy the data once it is back"
            )
        if down:
            say(f"warning: {down}; the reassignment finishes only once it is back")
        return moves, await stakes_of_moves(admin, topic, moves)

    previewed = PreviewedTopics(connection, [topic])
    moves, stakes = with_admin(connection, plan)
    confirm_stakes(stakes, f"Reassign topic {topic}?", yes=yes)
    errors = previewed.change(lambda admin: begin_moves(admin, moves))
    begun = [move for move in moves if str(move.topic_partition) not in errors]
    if errors and not begun:
        raise CommandError("\n".join(f"{name}: {error}" for name, error in errors.items()))
    if wait:
        again = f"ottla topic describe {topic}"
        outcome = with_admin(connection, lambda admin: wait_for(admin, begun, go_on_with=again))
        report(outcome, as_json=as_json)
    elif as_json:
        print_json({"begun": [str(move.topic_partition) for move in begun]})
    else:
        print(f"reassignment started; 'ottla topic describe {topic}' shows its progress")
    if errors:
        raise CommandError("\n".join(f"{name}: {error}" for name, error in errors.items()))


def cancel(
    connection: Connection, topic: str, partitions: Collection[int], *, as_json: bool
) -> None:
    """Cancel a topic's reassignments."""

    async def call(admin: Admin) -> tuple[list[PlannedMove], dict[str, OttlaError]]:
        await admin.describe_topics([topic])  # raises if it does not exist
        moves = [
            move
            for name, move in moves_in_progress(await look_at(admin)).items()
            if name.topic == topic and (not partitions or name.partition in partitions)
        ]
        return moves, await cancel_all(admin, moves)

    report_cancelled(*with_admin(connection, call), as_json=as_json)


async def plan_replication_factor(admin: Admin, topic: str, replication_factor: int) -> Plan:
    """Return the moves that give a topic this many replicas; raises if that is impossible."""
    kind = MoveGoalKind.REPLICATION_FACTOR
    return await make_plan(
        admin, MoveGoal(kind, topic=topic, replication_factor=replication_factor)
    )


async def stakes_of_moves(admin: Admin, topic: str, moves: Sequence[PlannedMove]) -> list[str]:
    """Return the stakes of moves that leave partitions with fewer replicas."""
    if not (deleted := sum(max(0, len(it.replicas_before) - len(it.replicas)) for it in moves)):
        return []
    risk = Risk(
        f"{counted(deleted, 'replica')} will be deleted, so {{}} will tolerate the loss of fewer "
        "brokers"
    )
    return await stakes_of(admin, {risk: await admin.describe_topics([topic])})


async def change_replication_factor(admin: Admin, topic: str, replication_factor: int) -> None:
    """Add or remove replicas of a topic, and wait until that is done."""
    plan = await plan_replication_factor(admin, topic, replication_factor)
    say(summary(plan))
    again = f"ottla topic alter {topic} --replication-factor {replication_factor}"
    after = (await carry_out(admin, plan, go_on_with=again)).image.topics.get(topic)
    if after is None or any(len(p.replicas) != replication_factor for p in after.partitions):
        raise CommandError(
            f"not all partitions of topic {topic} have {counted(replication_factor, 'replica')}: "
            "the moves were cancelled, brokers were drained, or the topic was deleted"
        )
