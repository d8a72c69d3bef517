"""Checks of the brokers' load, and of several brokers on one machine."""

from collections.abc import Iterator
from typing import Final

from ottla.client.admin.values import BrokerAddress
from ottla.controller.regrouping import follower_count, is_scattered, usual_follower_count
from ottla.model.demotion import DemotionCause
from ottla.model.ids import BrokerEpoch, BrokerId
from ottla.model.image import BrokerImage
from ottla.model.load import BrokerLoad, ClientCost, applications_of
from ottla.model.wording import counted, named, plural
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity, first_topics

CLIENTS_NAMED_MAX: Final = 3
CLIENT_SHARE_MIN: Final = 0.001

CPU_WAIT_SHARE_MAX: Final = 0.25
"""Beyond this, more brokers on the same processors would not help."""


def check_saturation(facts: Facts) -> Iterator[Finding]:
    """Find brokers with more work than they can do without delay.

    This is a note, because ten seconds cannot tell an import from a cluster that is too small. The
    alert can, and any harm, such as a replica out of sync, is a finding of its own.
    """
    for broker_id in sorted(facts.saturated_brokers):
        load = facts.loads[broker_id]
        problem = (
            f"Broker {broker_id} is saturated: it is busy {load.busy_share:.0%} of the time, and "
            f"requests wait {load.live_wait_ms:,.1f} ms for each turn."
        )
        if costly := [each for each in applications_of(load) if each.share >= CLIENT_SHARE_MIN]:
            problem += f" Costliest clients: {'; '.join(map(_cost, costly[:CLIENTS_NAMED_MAX]))}."
        is_starved = broker_id in facts.demoted_for(DemotionCause.PROCESSOR)
        yield Finding(
            severity=Severity.NOTE,
            check="load",
            problem=problem,
            remedy=_remedy(load),
            caused_by="demotions" if is_starved else "",
        )


def _cost(client: ClientCost) -> str:
    name = repr(client.client_id) if client.client_id else "no client id"
    more = f" and {counted(client.hosts - 1, 'other host')}" if client.hosts > 1 else ""
    return f"{name} ({client.principal or 'logins'} at {client.host}{more}) {client.share:.1%}"


def _remedy(load: BrokerLoad) -> str:
    capacity = "A broker uses one core: add brokers, and rebalance the partitions."
    if load.cpu_wait_share > CPU_WAIT_SHARE_MAX:
        capacity = (
            f"It waits for a processor {load.cpu_wait_share:.0%} of the time: give it a core of "
            "its own."
        )
    hidden = "" if load.clients else " Only users who may alter the cluster see their names."
    return (
        f"{capacity} Or make the costliest clients send fewer requests (linger.ms, "
        f"fetch.min.bytes), or set a request_percentage quota for them.{hidden}"
    )


def check_shared_machines(facts: Facts) -> Iterator[Finding]:
    """Find partitions with two replicas on one machine, although there are enough machines."""
    machines = {
        broker_id: machine.machine_id
        for broker_id, answer in facts.answers.items()
        if (machine := answer.broker.machine) is not None and machine.machine_id
    }
    brokers = [each for each in facts.cluster.brokers if each.broker_id in machines]
    usable = {
        machines[each.broker_id] for each in brokers if not (each.is_draining or each.demotion)
    }
    crowded = [
        (topic.name, part.partition)
        for topic in sorted(facts.topics, key=lambda each: each.is_internal)
        for part in topic.partitions
        if not (part.adding_replicas or part.removing_replicas)
        and len({machines.get(it, it) for it in part.replicas}) < len(part.replicas) <= len(usable)
    ]
    if not crowded:
        return
    # The controller knows only racks and advertised hosts.
    places = {(machines[each.broker_id], each.rack, each.address.host) for each in brokers}
    racks = {(machine, rack or host) for machine, rack, host in places}
    count = len(set(machines.values()))
    is_known = len(places) == count or len(racks) == len({rack for _, rack in racks}) == count
    yield Finding(
        severity=Severity.WARNING,
        check="replication",
        problem=f"{counted(len(crowded), 'partition')} {plural(len(crowded), 'has', 'have')} "
        f"several replicas on one machine: {named([f'{name}-{at}' for name, at in crowded])}.",
        remedy="Spread the replicas over the machines."
        if is_known
        else "Set broker.rack to the name of each broker's machine, then spread the replicas.",
        command="ottla cluster rebalance",
        topics=first_topics(name for name, _ in crowded),
    )


def check_replica_sets(facts: Facts) -> Iterator[Finding]:
    """Find leaders with far more followers than a rebalance would leave them."""
    partitions = [part for topic in facts.topics for part in topic.partitions]
    is_changing = any(part.adding_replicas or part.removing_replicas for part in partitions)
    if is_changing or any(
        each.is_fenced or each.demotion or each.is_draining for each in facts.cluster.brokers
    ):
        return  # A rebalance regroups only while all brokers serve.
    layout = [tuple(map(BrokerId, part.replicas)) for part in partitions]
    brokers = list(map(_as_registered, facts.cluster.brokers))
    if is_scattered(layout, brokers):
        followers = follower_count(layout) / len(brokers)
        usual = usual_follower_count(layout, brokers) / len(brokers)
        yield Finding(
            severity=Severity.NOTE,
            check="load",
            problem=f"A broker replicates to {followers:.0f} others on average, where {usual:.0f} "
            "would be enough. Each further follower costs CPU time for small writes.",
            remedy="Regroup the replicas, which may copy half of them.",
            command="ottla cluster rebalance",
        )


def _as_registered(broker: BrokerAddress) -> BrokerImage:
    return BrokerImage(
        broker_id=BrokerId(broker.broker_id),
        broker_epoch=BrokerEpoch(0),
        host=broker.address.host,
        grpc_port=broker.address.port,
        rack=broker.rack,
        incarnation_id=b"",
        fenced=broker.is_fenced,
        draining=broker.is_draining,
    )
