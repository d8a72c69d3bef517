"""Implements ``ottla cluster demote`` and ``reinstate``.

The controller moves leaders and shrinks in-sync sets as part of a demotion, so that command only
waits until brokers show it, and for the controller to resign. A reinstated broker has to rejoin the
in-sync sets through their leaders, which takes as long as it needs to catch up.
"""

import asyncio
import time
from collections.abc import Callable
from typing import Final

from msgspec import Struct

from ottla.cli.admin_call import with_admin
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, say
from ottla.client.admin.admin import Admin
from ottla.client.admin.broker_duties import Duties, duties_of
from ottla.client.admin.values import BrokerAddress, ClusterDescription
from ottla.model.demotion import DemotionCause
from ottla.model.wording import counted, named

DEMOTED_WITHIN_S: Final = 5.0
"""A controller resigns at its next heartbeat, unless it did so in the last half minute."""

IN_SYNC_WITHIN_S: Final = 30.0
POLL_S: Final = 0.2


class _Standing(Struct, frozen=True):
    """A broker's part in the cluster."""

    broker: BrokerAddress
    duties: Duties
    is_controller: bool
    has_successor: bool
    """Whether another broker is serving and not demoted."""


def demote(connection: Connection, broker_id: int, *, as_json: bool) -> None:
    """Demote a broker, and report what still depends on it."""

    def is_done(now: _Standing) -> bool:
        demotion = now.broker.demotion
        is_shown = demotion is not None and demotion.cause is DemotionCause.OPERATOR
        return is_shown and not (now.is_controller and now.has_successor)

    before, after = with_admin(
        connection,
        lambda admin: _change(admin, broker_id, is_done, demoted=True, wait_s=DEMOTED_WITHIN_S),
    )
    if as_json:
        _print_json(after)
        return
    was, now = before.duties, after.duties
    moved = {*was.leads} - {*now.leads}
    left = {*was.leads, *was.follows} - {*now.leads, *now.follows}
    print(
        f"broker {broker_id} is demoted: it handed over {counted(len(moved), 'leadership')}, and "
        f"left {counted(len(left), 'in-sync set')}"
    )
    if now.leads:
        print(
            f"it still leads {counted(len(now.leads), 'partition')} without another healthy "
            f"replica in sync: {named(now.leads)}"
        )
    if now.follows:
        print(
            f"it stays in sync for {counted(len(now.follows), 'partition')} with too few other "
            f"replicas, so their writes wait for it: {named(now.follows)}"
        )
    if after.is_controller:
        print("it is still the controller, until a healthy voter can succeed it")
    say(f"to end the demotion, run 'ottla cluster reinstate {broker_id}'")


def reinstate(connection: Connection, broker_id: int, *, as_json: bool) -> None:
    """End a broker's demotion, and wait until it is in sync."""

    def is_done(now: _Standing) -> bool:
        cannot_join = now.broker.is_fenced or now.broker.is_shutting_down
        return now.broker.demotion is None and (cannot_join or not now.duties.lags)

    before, after = with_admin(
        connection,
        lambda admin: _change(admin, broker_id, is_done, demoted=False, wait_s=IN_SYNC_WITHIN_S),
    )
    if as_json:
        _print_json(after)
    if after.broker.demotion is not None:
        raise CommandError(
            f"broker {broker_id} was demoted again: "
            f"{after.broker.demotion.reason or 'by an operator'}"
        )
    if as_json:
        return
    done = "was not demoted" if before.broker.demotion is None else "is reinstated"
    lags = after.duties.lags
    if after.broker.is_fenced:
        state = "but is not serving"
    elif lags:
        state = f"but is not yet in sync for {counted(len(lags), 'partition')}: {named(lags)}"
    else:
        state = "and is in sync"
    print(f"broker {broker_id} {done}, {state}")


async def _change(
    admin: Admin,
    broker_id: int,
    is_done: Callable[[_Standing], bool],
    *,
    demoted: bool,
    wait_s: float,
) -> tuple[_Standing, _Standing]:
    """Return the broker's standing before the change, and once that is done or time is up."""
    before = await _standing(admin, broker_id)
    await admin.set_demoted(broker_id, demoted=demoted)
    deadline_s = time.monotonic() + wait_s
    while True:
        await asyncio.sleep(POLL_S)  # also the first time: any broker may respond
        after = await _standing(admin, broker_id)
        if is_done(after) or time.monotonic() >= deadline_s:
            return before, after


async def _standing(admin: Admin, broker_id: int) -> _Standing:
    cluster = await admin.describe_cluster()
    broker = _broker(cluster, broker_id)
    others = (each for each in cluster.brokers if each is not broker)
    return _Standing(
        broker,
        duties_of(broker_id, await admin.describe_topics(include_internal=True)),
        is_controller=cluster.controller_id == broker_id,
        has_successor=any(not (each.is_fenced or each.demotion) for each in others),
    )


def _broker(cluster: ClusterDescription, broker_id: int) -> BrokerAddress:
    for broker in cluster.brokers:
        if broker.broker_id == broker_id:
            return broker
    known = ", ".join(str(each.broker_id) for each in cluster.brokers)
    raise CommandError(f"broker {broker_id} does not exist; the brokers are {known}")


def _print_json(standing: _Standing) -> None:
    print_json(
        {
            "broker_id": standing.broker.broker_id,
            "is_demoted": standing.broker.demotion is not None,
            "is_controller": standing.is_controller,
            "leads": standing.duties.leads,
            "follows_in_sync": standing.duties.follows,
            "out_of_sync": standing.duties.lags,
        }
    )
