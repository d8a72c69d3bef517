"""Implements ``ottla cluster grow``.

The order keeps every step safe. The default replication factor comes before the replicas, so that
no topic is created with too few meanwhile. ``min.insync.replicas`` comes last, when every partition
has enough replicas in sync.
"""

import asyncio
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from ottla.cli.admin_call import with_admin
from ottla.cli.cluster.cluster_view import look_at
from ottla.cli.cluster.growth import (
    MIN_INSYNC_KEY,
    REPLICATION_FACTOR_KEY,
    Growth,
    plan_growth,
    short_of_in_sync_replicas,
    usable_brokers,
)
from ottla.cli.cluster.reassignment import Outcome, Plan
from ottla.cli.cluster.reassignment_output import plan_document, print_plan, summary
from ottla.cli.cluster.reassignment_run import carry_out, make_plan
from ottla.cli.cluster.rebalance import report
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.client.admin.admin import Admin
from ottla.client.admin.listed_configs import configs_of_existing
from ottla.model.administration import ConfigChange, ConfigResource, ConfigSource
from ottla.model.image import ClusterImage, PartitionImage
from ottla.model.limits import (
    REPLICAS_FOR_FAILOVER,
    REPLICAS_IN_SYNC_FOR_FAILOVER,
)
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.wording import counted, named, plural

IN_SYNC_POLLS_MAX: Final = 120
IN_SYNC_POLL_S: Final = 0.5
"""All replicas have just been in sync, so this waits only for a broker that is restarting."""

_AGAIN: Final = "ottla cluster grow"


def grow(connection: Connection, *, at_once: int, dry_run: bool, yes: bool, as_json: bool) -> None:
    """Give the cluster three voters and replicas: show the plan, ask, act."""

    async def plan(admin: Admin) -> tuple[Growth, Plan]:
        image = await look_at(admin)
        _check_can_grow(image)
        goal = MoveGoal(
            MoveGoalKind.GROW, replication_factor=REPLICAS_FOR_FAILOVER, at_once=at_once
        )
        return await _growth(admin, image), await make_plan(admin, goal, image)

    growth, moves = with_admin(connection, plan)
    is_done = growth.is_empty and not moves.moves and not moves.under_way
    if is_done and not as_json:
        print("nothing to do: the cluster has enough voters and replicas")
    else:
        _print_plan(growth, moves, as_json=as_json)
    if growth.kept_topics:
        count = len(growth.kept_topics)
        say(
            f"{plural(count, 'topic')} {named(growth.kept_topics)} {plural(count, 'keeps', 'keep')}"
            f" {plural(count, 'its', 'their')} own {MIN_INSYNC_KEY} of 1"
        )
    if dry_run or is_done:
        return
    confirm(f"Grow the cluster: {summary(moves)}. Continue?", yes=yes)
    outcome = with_admin(connection, lambda admin: _add_voters_and_replicas(admin, growth, moves))
    report(outcome, as_json=as_json)
    with_admin(connection, lambda admin: raise_min_insync(admin, again=_AGAIN))
    say("the cluster now tolerates the loss of any one broker")


def _check_can_grow(image: ClusterImage) -> None:
    brokers = usable_brokers(image)
    if len(brokers) < REPLICAS_FOR_FAILOVER:
        example = image.brokers[brokers[0] if brokers else min(image.brokers)]
        raise CommandError(
            f"growing needs {REPLICAS_FOR_FAILOVER} running brokers that are not draining, but the "
            f"cluster has {len(brokers)}. On one machine, restart with 'ottla up --brokers "
            f"{REPLICAS_FOR_FAILOVER}'. On other servers, start brokers with a new node.id and "
            f"controller.quorum.bootstrap.servers={example.host}:{example.grpc_port}"
        )


async def _growth(admin: Admin, image: ClusterImage) -> Growth:
    quorum = await admin.describe_quorum()
    of_brokers = await admin.describe_configs(
        map(ConfigResource.broker, usable_brokers(image)),
        keys=[REPLICATION_FACTOR_KEY, MIN_INSYNC_KEY],
    )
    topics = list(map(ConfigResource.topic, image.topics))
    of_topics = await configs_of_existing(admin, topics, keys=[MIN_INSYNC_KEY])
    own = {
        topic.name: int(entry.value)
        for topic, (entry,) in of_topics.items()
        if entry.source is ConfigSource.DYNAMIC_TOPIC_CONFIG
    }
    return plan_growth(
        image,
        voters=[node.broker_id for node in quorum.nodes if node.is_voter],
        broker_settings=[{e.key: int(e.value) for e in each} for each in of_brokers.values()],
        topic_min_insync=own,
    )


async def _add_voters_and_replicas(admin: Admin, growth: Growth, moves: Plan) -> Outcome:
    try:
        if growth.voters != growth.voters_before:
            await admin.set_voters(
                growth.voters, on_change=lambda now: say(f"voters: {_listed(now)}")
            )
        await _set_default(admin, growth, REPLICATION_FACTOR_KEY)
    except asyncio.CancelledError:
        say(f"interrupted, possibly with two voters that must both be up; run '{_AGAIN}' again")
        raise
    return await carry_out(admin, moves, go_on_with=_AGAIN)


async def raise_min_insync(admin: Admin, *, again: str) -> None:
    """Take the last step of growing; ``again`` is the command that repeats it.

    It plans again first: an internal topic may have been created meanwhile.
    """
    for _ in range(IN_SYNC_POLLS_MAX):
        image = await look_at(admin)
        if not (short := short_of_in_sync_replicas(image)):
            break
        await asyncio.sleep(IN_SYNC_POLL_S)
    else:
        raise CommandError(
            f"{MIN_INSYNC_KEY} was not raised, because {counted(len(short), 'partition')} would "
            f"then reject writes ({named(short)}); start all brokers, then run '{again}' again"
        )
    if any(len(p.replicas) < REPLICAS_FOR_FAILOVER for p in _partitions(image)):
        raise CommandError(
            f"some partitions still have fewer than {REPLICAS_FOR_FAILOVER} replicas, because "
            f"brokers or topics changed meanwhile; run '{again}' again"
        )
    growth = await _growth(admin, image)
    change = ConfigChange(MIN_INSYNC_KEY, str(REPLICAS_IN_SYNC_FOR_FAILOVER))
    if growth.internal_topics:
        await admin.alter_configs(
            {ConfigResource.topic(t): [change] for t in growth.internal_topics}
        )
    await _set_default(admin, growth, MIN_INSYNC_KEY)


def _partitions(image: ClusterImage) -> Iterator[PartitionImage]:
    return (partition for topic in image.topics.values() for partition in topic.partitions)


async def _set_default(admin: Admin, growth: Growth, key: str) -> None:
    if key in growth.defaults:
        _, value = growth.defaults[key]
        await admin.alter_configs({ConfigResource.all_brokers(): [ConfigChange(key, str(value))]})
        say(f"{key}: {value}")


def _print_plan(growth: Growth, moves: Plan, *, as_json: bool) -> None:
    if as_json:
        print_json({**plan_document(moves), **_as_document(growth)})
        return
    changes = list(_changes(growth))
    if not sys.stdout.isatty():
        print_table((), [("change", *row) for row in changes])
    elif changes:
        print_table(("change", "from", "to"), changes)
    print_plan(moves, as_json=False)


def _changes(growth: Growth) -> Iterator[tuple[str, object, object]]:
    if growth.voters != growth.voters_before:
        yield "voters", _listed(growth.voters_before), _listed(growth.voters)
    for key, (before, after) in growth.defaults.items():
        yield key, str(before), str(after)
    for topic in growth.internal_topics:
        yield f"{MIN_INSYNC_KEY} of {topic}", "1", str(REPLICAS_IN_SYNC_FOR_FAILOVER)


def _as_document(growth: Growth) -> Mapping[str, object]:
    return {
        "voters_before": growth.voters_before,
        "voters": growth.voters,
        "settings": {key: after for key, (_, after) in growth.defaults.items()},
        "topic_settings": {
            topic: {MIN_INSYNC_KEY: REPLICAS_IN_SYNC_FOR_FAILOVER}
            for topic in growth.internal_topics
        },
    }


def _listed(broker_ids: Sequence[int]) -> str:
    return ",".join(map(str, broker_ids))
