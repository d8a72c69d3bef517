"""Prints a reassignment plan for a terminal, a pipe or JSON.

A terminal gets a summary, a table of moves and a table of brokers. A pipe gets one line per move or
broker, with its kind first and tabs between the cells::

    move    partition  replicas now  replicas then  bytes to copy
    broker  id  replicas now  replicas then  leaders now  leaders then
"""

import sys
from collections.abc import Iterable, Sequence
from typing import Final

from ottla.cli.cluster.reassignment import BrokerLoad, Plan
from ottla.cli.output import ByteCount, print_json, print_table
from ottla.model.administration import PlannedMove
from ottla.model.moves import added_replicas, removed_replicas
from ottla.model.wording import as_size, counted

LISTED_MAX: Final = 20

_MOVE_COLUMNS: Final = ("partition", "from", "to", "size")
_LOAD_COLUMNS: Final = ("broker", "replicas", "then", "leaders", "then")


def print_plan(plan: Plan, *, as_json: bool) -> None:
    """Print a plan, for a person if one is there."""
    if as_json:
        print_json(plan_document(plan))
        return
    if not sys.stdout.isatty():
        print_table((), list(_lines(plan)))
        return
    print(summary(plan))
    print_table(_MOVE_COLUMNS, [_row(plan, move) for move in plan.moves[:LISTED_MAX]])
    if (more := len(plan.moves) - LISTED_MAX) > 0:
        print(f"and {more:,} more\n")
    print_table(_LOAD_COLUMNS, [_load_row(load) for load in plan.loads])


def summary(plan: Plan) -> str:
    """Return in a sentence what a plan comes to."""
    copying = [move for move in plan.moves if added_replicas(move)]
    reordered = [
        move for move in plan.moves if not added_replicas(move) and not removed_replicas(move)
    ]
    others = len(plan.moves) - len(copying) - len(reordered)
    known = [size for move in copying if (size := plan.bytes_to_copy(move)) is not None]
    unknown = "" if len(known) == len(copying) else ", excluding partitions of unknown size"
    parts = []
    if copying:
        parts.append(
            f"{counted(len(copying), 'partition')} to copy, {as_size(sum(known))}{unknown}"
        )
    if others:
        parts.append(f"{counted(others, 'partition')} to lose replicas")
    if reordered:
        parts.append(f"{counted(len(reordered), 'partition')} to change leader")
    if plan.under_way:
        parts.append(f"{counted(len(plan.under_way), 'partition')} already being reassigned")
    return "; ".join(parts) or "nothing to move"


def _row(plan: Plan, move: PlannedMove) -> Sequence[object]:
    if not added_replicas(move) and not removed_replicas(move):
        lead = f"led by {move.replicas_before[0]}", f"led by {move.replicas[0]}"
        return (_name(move), *lead, "")
    size = plan.sizes.get(move.topic_partition)
    return (
        _name(move),
        ",".join(map(str, removed_replicas(move))),
        ",".join(map(str, added_replicas(move))),
        "?" if size is None else ByteCount(size),
    )


def _lines(plan: Plan) -> Iterable[Sequence[object]]:
    for move in plan.moves:
        size = plan.bytes_to_copy(move)
        before, after = (
            ",".join(map(str, brokers)) for brokers in (move.replicas_before, move.replicas)
        )
        yield ("move", _name(move), before, after, "?" if size is None else size)
    for load in plan.loads:
        yield ("broker", *_load_row(load))


def _load_row(load: BrokerLoad) -> Sequence[object]:
    return (
        load.broker_id,
        load.replicas_before,
        load.replicas,
        load.leaders_before,
        load.leaders,
    )


def plan_document(plan: Plan) -> dict[str, object]:
    """Return a plan for ``--json``."""
    return {
        "moves": [
            {
                "topic": move.topic_partition.topic,
                "partition": move.topic_partition.partition,
                "replicas_before": move.replicas_before,
                "replicas": move.replicas,
                "bytes": plan.bytes_to_copy(move),
            }
            for move in plan.moves
        ],
        "under_way": [_name(move) for move in plan.under_way],
        "brokers": [
            {
                "broker_id": load.broker_id,
                "replicas_before": load.replicas_before,
                "replicas": load.replicas,
                "leaders_before": load.leaders_before,
                "leaders": load.leaders,
            }
            for load in plan.loads
        ],
    }


def _name(move: PlannedMove) -> str:
    return str(move.topic_partition)
