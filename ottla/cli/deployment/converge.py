"""Makes the cluster match the plan, with the steps of ``ottla cluster``, as a super user.

Voters change first, because a lost one weakens the quorum. Each step is derived from the cluster's
state, and the controller keeps the goals, so a repeated command continues where one was stopped.
"""

import asyncio
import time
from collections.abc import Sequence
from typing import Final

from ottla.cli.cluster.admin import leaders_quorum
from ottla.cli.cluster.cluster_view import look_at
from ottla.cli.cluster.grow import raise_min_insync
from ottla.cli.cluster.growth import MIN_INSYNC_KEY, REPLICATION_FACTOR_KEY
from ottla.cli.cluster.reassignment_run import carry_out, make_plan
from ottla.cli.deployment.join_file import Cluster
from ottla.cli.deployment.layout import Installation
from ottla.cli.deployment.lineage import Revision, Witnessed, check_may_install, to_record
from ottla.cli.deployment.membership import changes_for, offline_partitions
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.client.admin.admin import Admin
from ottla.model.administration import ConfigChange, ConfigResource
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.limits import REPLICAS_FOR_FAILOVER, REPLICAS_IN_SYNC_FOR_FAILOVER
from ottla.model.moves import MoveGoal, MoveGoalKind
from ottla.model.wording import counted, named

READMISSION_POLL_S: Final = 0.2

_AGAIN: Final = "ottla server install"


async def agree_on_plan(
    admin: Admin, wanted: Revision, name: str, installed: Installation | None
) -> None:
    """Check that a plan undoes no change, and record it, so that no older one can follow."""
    cluster = await admin.describe_cluster()
    # After a restore, a broker has no address until it registers.
    hosts = {each.broker_id: each.address.host for each in cluster.brokers if each.address.host}
    check_may_install(wanted, name, installed, Witnessed(plan=cluster.server_plan, hosts=hosts))
    recorded = 0 if cluster.server_plan is None else cluster.server_plan.revision
    if recorded != wanted.cluster.revision:
        await admin.record_server_plan(to_record(wanted, name), replaces_revision=recorded)


async def converge(admin: Admin, cluster: Cluster, *, is_joining: bool) -> bool:
    """Make the changes, and return whether none had to be postponed."""
    image, quorum = await look_at(admin), await leaders_quorum(admin)
    voters = {node.broker_id for node in quorum.nodes if node.is_voter}
    changes = changes_for(cluster, image, voters, is_joining=is_joining)
    if changes.awaited:
        hosts = {each.host for each in image.brokers.values()}
        staying = [each.name for each in cluster.removed if each.name in hosts]
        say(f"{named(staying)} stays until {named(changes.awaited)} is installed")
        return False
    if changes.voters != voters:
        await admin.set_voters(changes.voters)
        keepers = sorted(image.brokers[BrokerId(each)].host for each in changes.voters)
        say(f"the cluster's metadata is now kept by {', '.join(keepers)}")
    if changes.leaving:
        await _drain(admin, changes.leaving)
    if changes.replicas:
        await _grow(admin, changes.replicas)
    if changes.leaving:
        await _unregister(admin, changes.leaving)
    return True


async def readmit(admin: Admin, broker_id: int, within_s: float) -> None:
    """If the broker is a voter with a new data directory, have the other voters accept that."""
    deadline_s = time.monotonic() + within_s
    while time.monotonic() < deadline_s:
        quorum = await leaders_quorum(admin)
        node = next((n for n in quorum.nodes if n.broker_id == broker_id and n.is_voter), None)
        if node is None or (node.is_connected and node.offered_directory_id is None):
            return
        if node.offered_directory_id is not None:
            await admin.readmit_voter(broker_id, node.offered_directory_id)
        await asyncio.sleep(READMISSION_POLL_S)
    raise CommandError(
        f"broker {broker_id} has not reached the other servers; check 'journalctl -u ottla-server' "
        "and the firewalls, and repeat this command"
    )


async def _drain(admin: Admin, leaving: Sequence[int]) -> None:
    goals = [MoveGoal(MoveGoalKind.DRAIN, brokers=(each,)) for each in leaving]
    for broker_id in leaving:  # first, so that none gets the replicas of another
        await admin.set_draining(broker_id, draining=True)
    for goal in goals:
        await admin.start_moves(goal)
    _check_can_drain(await look_at(admin), leaving)
    for goal in goals:
        await _reach(admin, goal)


def _check_can_drain(image: ClusterImage, leaving: Sequence[int]) -> None:
    if offline := offline_partitions(image, leaving):
        raise CommandError(
            f"no running server has all records of {named(offline)}; start the removed server "
            "until they have moved, or delete those topics, and repeat this command"
        )


async def _unregister(admin: Admin, leaving: Sequence[int]) -> None:
    brokers = [
        each for each in (await look_at(admin)).brokers.values() if each.broker_id in leaving
    ]
    for name in sorted({each.host for each in brokers}):
        if any(each.host == name and not each.fenced for each in brokers):
            raise CommandError(
                f"{name} has no replicas left, but is still running; run 'sudo systemctl disable "
                "--now ottla-server' there, and repeat this command"
            )
        for each in brokers:
            if each.host == name:
                await admin.unregister_broker(each.broker_id)
        say(f"removed {name}; it still has valid keys, so replace the CA if it was stolen")


async def _grow(admin: Admin, replicas: int) -> None:
    """``min.insync.replicas`` is raised last, so it shows whether growing has ended before."""
    everyone = ConfigResource.all_brokers()
    entries = (await admin.describe_configs([everyone]))[everyone]
    defaults = {each.key: each.value for each in entries}
    factor, in_sync = (int(defaults.get(k) or 1) for k in (REPLICATION_FACTOR_KEY, MIN_INSYNC_KEY))
    has_grown = factor >= REPLICAS_FOR_FAILOVER and in_sync >= REPLICAS_IN_SYNC_FOR_FAILOVER
    if factor < replicas:
        await admin.alter_configs({everyone: [ConfigChange(REPLICATION_FACTOR_KEY, str(replicas))]})
    if not has_grown:
        await _reach(admin, MoveGoal(MoveGoalKind.GROW, replication_factor=replicas))
        say(f"topics now have {replicas} replicas")
    # Replicas that shared a server, as those of internal topics did, are separated.
    await _reach(admin, MoveGoal(MoveGoalKind.REBALANCE))
    if not has_grown and replicas == REPLICAS_FOR_FAILOVER:
        await raise_min_insync(admin, again=_AGAIN)


async def _reach(admin: Admin, goal: MoveGoal) -> None:
    plan = await make_plan(admin, goal)
    if count := len(plan.moves) + len(plan.under_way):
        say(f"{goal}: moving {counted(count, 'partition')}")
    await carry_out(admin, plan, go_on_with=_AGAIN)
