"""Decides whether a plan may replace the installed one. Nothing here does any I/O.

A newer plan is not always better informed: an old copy on a second workstation becomes the newest
as soon as someone renews its certificates. So a plan lists its earlier revisions, and must descend
from two others: the one on the server, and the one that the cluster has recorded. The second
protects a server that is empty, or that missed the latest plan.

There are three exceptions:

* A recovered plan replaces all that were made before the recovery, because those may be lost.
  A server rejects it only if a recovery from that server would be better informed.
* Plans of 0.6.0 list no revisions. They give way to any plan whose list begins after them.
* A plan that reached a server while the cluster was unavailable gives way if the cluster has
  recorded one from which it does not descend, because no other server will ever accept it.
  It does not give way to a plan that trusts a CA which it has withdrawn.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Protocol

from msgspec import Struct

from ottla.cli.deployment.join_file import Ancestry, Cluster
from ottla.cli.deployment.layout import Installation
from ottla.cli.failure import CommandError
from ottla.model.replacing import replace
from ottla.model.server_plan import IDS_PER_SERVER, ServerPlan, server_number


class Revision(Protocol):
    """One revision of a plan, as the workstation, a join file or a server has it."""

    @property
    def cluster(self) -> Cluster:
        """The servers and settings of this revision."""

    @property
    def ancestry(self) -> Ancestry:
        """The revisions that came before it."""


class Witnessed(Struct, frozen=True, kw_only=True):
    """What the running cluster reports about its servers."""

    plan: ServerPlan | None
    hosts: Mapping[int, str]
    """The server of each registered broker."""


def check_may_install(
    wanted: Revision, name: str, installed: Installation | None, witnessed: Witnessed | None
) -> None:
    """Raise :exc:`CommandError` if installing a plan on the server ``name`` could undo a change.

    ``witnessed`` is ``None`` while the cluster is unavailable.
    """
    recorded = None if witnessed is None else witnessed.plan
    if recorded is not None:
        _check_not_removed(wanted.cluster, name, recorded)
    if installed is not None and is_same_plan(wanted, installed):
        _check_against_server(wanted, installed, recorded)
    if recorded is not None and not _replaces(wanted, recorded):
        raise _outdated(wanted, recorded.revision, recorded.installed_on)
    if witnessed is not None:
        _check_knows_all_servers(wanted, witnessed.hosts)
    # This comes last: the successor of a removed server would take the number of an unknown one.
    if recorded is not None:
        _check_has_no_removed_server(wanted.cluster, recorded)


def to_record(wanted: Revision, name: str) -> ServerPlan:
    """Return what the cluster must record before a plan changes the server ``name``."""
    return ServerPlan(
        revision=wanted.cluster.revision,
        installed_on=name,
        has_ancestors=bool(wanted.ancestry.revisions),
        removed_servers=tuple(sorted(each.number for each in wanted.cluster.removed)),
    )


def is_same_plan(one: Revision, other: Revision) -> bool:
    """Return whether two revisions belong to one plan, whose cluster may have been restored."""
    is_related = not {*_revisions(one)}.isdisjoint(_revisions(other))
    return is_related or one.cluster.cluster_id == other.cluster.cluster_id


def descends(plan: Revision, other: Revision) -> bool:
    """Return whether a plan is ``other``, or was made from it."""
    return _descends(plan, other.cluster.revision, has_ancestors=bool(other.ancestry.revisions))


def _revisions(plan: Revision) -> tuple[int, ...]:
    return (*plan.ancestry.revisions, plan.cluster.revision)


def _descends(plan: Revision, revision: int, *, has_ancestors: bool) -> bool:
    known = _revisions(plan)
    return revision in known or (not has_ancestors and revision < known[0])


def _replaces(plan: Revision, recorded: ServerPlan) -> bool:
    return recorded.revision < plan.ancestry.recovered_ms or _descends(
        plan, recorded.revision, has_ancestors=recorded.has_ancestors
    )


def _check_not_removed(cluster: Cluster, name: str, recorded: ServerPlan) -> None:
    if cluster.server(name).number in recorded.removed_servers:
        raise CommandError(
            f"{name} was removed from {cluster.name}; run 'sudo systemctl disable --now "
            "ottla-server' there. To use the machine again, empty /var/lib/ottla, and add it to "
            "the latest plan as a new server"
        )


def _check_against_server(
    wanted: Revision, installed: Installation, recorded: ServerPlan | None
) -> None:
    name, revision = installed.server_name, installed.cluster.revision
    if descends(wanted, installed):
        return
    if revision < wanted.ancestry.recovered_ms:
        if _is_better_informed(installed, wanted):
            raise CommandError(
                f"the plan was recovered from a server that missed a change, which {name} has; "
                f"instead, {_recovery(wanted.cluster, name)}"
            )
    elif recorded is None or _replaces(installed, recorded) or _has_withdrawn_ca(wanted, installed):
        raise _outdated(wanted, revision, name)


def _has_withdrawn_ca(wanted: Revision, installed: Installation) -> bool:
    """Return whether a plan trusts a CA that the server has withdrawn; the oldest is the first."""
    oldest, _, _ = installed.cluster.authorities.partition("-----END")
    return wanted.cluster.authorities.find(oldest) > 0


def _is_better_informed(installed: Installation, recovered: Revision) -> bool:
    """Return whether a recovered plan lacks a change that the installed one has."""
    theirs, ours = recovered.cluster, installed.cluster
    if _has_withdrawn_ca(recovered, installed):
        return True
    earlier = [each for each in _revisions(recovered) if each < recovered.ancestry.recovered_ms]
    if not earlier or not _descends(installed, earlier[-1], has_ancestors=False):
        return False
    renewed = replace(
        ours, name=theirs.name, created_ms=theirs.created_ms, revision=theirs.revision
    )
    is_equal = replace(renewed, authorities=theirs.authorities) == theirs
    return not (is_equal and theirs.authorities.startswith(ours.authorities))


def _check_has_no_removed_server(cluster: Cluster, recorded: ServerPlan) -> None:
    for server in cluster.servers:
        if server.number in recorded.removed_servers:
            raise CommandError(
                f"{server.name} was removed from {cluster.name}, but this plan still has it; "
                f"remove it with --remove, or {_recovery(cluster, recorded.installed_on)}"
            )


def _check_knows_all_servers(wanted: Revision, hosts: Mapping[int, str]) -> None:
    """Two copies of a plan may even have given one number to different servers."""
    cluster = wanted.cluster
    names = {each.number: each.name for each in cluster.servers + cluster.removed}
    for broker_id, host in hosts.items():
        number = server_number(broker_id)
        is_other = broker_id % IDS_PER_SERVER == 0 and names.get(number, host) != host
        if is_other or number > cluster.last_number:
            # If two copies were both installed somewhere, neither server has the whole plan.
            can_add = wanted.ancestry.recovered_ms and number == cluster.last_number + 1
            merge = f"\nIf a server rejects that one too, add {host} to this plan instead"
            raise CommandError(
                f"the cluster has the server {host}, which this join file does not know; "
                f"{_ways_to_the_plan(cluster, host)}{merge if can_add else ''}"
            )


def _outdated(wanted: Revision, revision: int, name: str) -> CommandError:
    made = datetime.fromtimestamp(revision // 1000, UTC)
    is_older = wanted.cluster.revision < revision
    relation = "is older than" if is_older else "was not made from"
    version = "" if wanted.ancestry.revisions or is_older else "upgrade Ottla on your workstation, "
    return CommandError(
        f"the plan in this join file {relation} the one that is installed on {name}, which dates "
        f"from {made:%Y-%m-%d %H:%M} UTC, and could undo its changes; "
        f"{version}{_ways_to_the_plan(wanted.cluster, name)}"
    )


def _ways_to_the_plan(cluster: Cluster, name: str) -> str:
    return (
        f"copy ~/.config/ottla/{cluster.name}/plan.json from the workstation that has the latest "
        "plan, repeat your plan command, and install the new join files. If that plan is lost or "
        f"is rejected too, {_recovery(cluster, name)}"
    )


def _recovery(cluster: Cluster, name: str) -> str:
    return (
        f"delete ~/.config/ottla/{cluster.name}/plan.json, and install the plan that this "
        f"recovers: ssh {name} cat /etc/ottla/server.json | ottla server plan {cluster.name} "
        "--recover"
    )
