"""Compares a cluster with the plan that ``ottla server`` has installed it from."""

from collections.abc import Iterator
from typing import Final

from ottla.common.config.addresses import parse_addresses
from ottla.common.security.identity import INSTALLER_PRINCIPAL
from ottla.model.limits import REPLICAS_FOR_FAILOVER
from ottla.model.wording import counted, named
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

_PEERS: Final = "controller.quorum.bootstrap.servers"


def plan_name(facts: Facts) -> str | None:
    """Return the name of the cluster's plan; ``None`` if it was not installed from one."""
    for settings in facts.broker_settings.values():
        if INSTALLER_PRINCIPAL in settings.get("super.users", "").split(";"):
            return settings.get("http.console.cluster.name") or "NAME"
    return None


def check_missing_servers(facts: Facts) -> Iterator[Finding]:
    """Find planned servers that have never joined. One that is down is still registered."""
    joined = {broker.address.host for broker in facts.cluster.brokers}
    planned = facts.planned_servers or _planned_by_brokers(facts)
    if not (missing := [name for name in planned if name not in joined]):
        return
    danger = ", so it cannot tolerate the loss of one" * (len(joined) < REPLICAS_FOR_FAILOVER)
    yield Finding(
        severity=Severity.WARNING,
        check="servers",
        problem=f"The plan has {named(missing)}, but the cluster does not. It runs on "
        f"{counted(len(joined), 'server')}{danger}.",
        remedy="Install the join file of each missing server, as in docs/servers.md. If one is not "
        "wanted, remove it from the plan, and install that plan on the others.",
    )


def _planned_by_brokers(facts: Facts) -> list[str]:
    """Return the servers that both the brokers and this client were told of.

    Neither list suffices. A broker's is as old as its start, so it may have a removed server, and
    a client's may have other names, such as that of a load balancer.
    """
    if plan_name(facts) is None:
        return []
    of_brokers = {
        address.host
        for settings in facts.broker_settings.values()
        for address in parse_addresses(settings.get(_PEERS, ""))
    }
    return sorted(of_brokers.intersection(each.host for each in facts.bootstrap))
