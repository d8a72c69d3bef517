"""A plan, and how it changes. Nothing here touches files, the network or the clock.

The CA is replaced in three rounds, each of which is installed everywhere before the next:

=====  ==============  =================================
round  servers trust   servers present certificates of
=====  ==============  =================================
1      old and new     the old CA: those that they have
2      old and new     the new CA
3      new             the new CA
=====  ==============  =================================

No round needs the old key, so the plan forgets it at once, and recovering from the loss of the
workstation is just round 1. Round 3 is the normal state.
"""

import secrets
import uuid
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final, Literal

import msgspec
from msgspec import Struct

from ottla.cli.certificates.create import AUTHORITY_DAYS_MIN
from ottla.cli.deployment.backup_plan import BACKUP_USER, BackupSecrets
from ottla.cli.deployment.join_file import (
    ANCESTORS_MAX,
    BROKERS_PER_SERVER_MAX,
    Ancestry,
    Cluster,
    JoinFile,
    Server,
    credential_names,
)
from ottla.cli.deployment.lineage import Revision
from ottla.cli.failure import CommandError
from ottla.common.security.certificates import Authority, Credential
from ottla.common.security.identity import INSTALLER
from ottla.model.limits import REPLICAS_FOR_FAILOVER
from ottla.model.replacing import replace
from ottla.storage.uuid_text import uuid_to_text

Round = Literal[1, 2, 3]

TRUSTING: Final = 1
SWITCHING: Final = 2
SETTLED: Final = 3

FITTING_BROKERS_MAX: Final = 4
"""The most brokers per server in a new plan, unless the user asks for more. The reasons are in
docs/sizing.md."""

_REVISION_SPREAD: Final = 100


class Plan(Struct, frozen=True, kw_only=True):
    """A cluster with its secrets."""

    cluster: Cluster
    authority_certificate: str
    authority_key: str
    password: str
    ancestry: Ancestry = Ancestry()
    ca_round: Round = SETTLED
    brokers: int | None = None
    """The number of brokers on servers that are added later."""
    backup_variables: dict[str, str] | None = None
    """The keys of the backups' bucket; ``None`` without backups, and in a recovered plan."""

    def __repr__(self) -> str:
        return f"<Plan {self.cluster.name}>"

    def authority(self, now_ms: int) -> Authority:
        """Return the CA that signs, with that time on its clock."""
        credential = Credential(
            certificate=self.authority_certificate.encode(), key=self.authority_key.encode()
        )
        return Authority.load(credential, now=lambda: _moment(now_ms))


def new_plan(name: str, hosts: Sequence[str], *, now_ms: int) -> Plan:
    """Return the plan of a cluster that does not exist yet."""
    authority = _new_authority(name, now_ms)
    cluster = Cluster(
        name=name,
        cluster_id=uuid_to_text(uuid.uuid4()),
        created_ms=now_ms,
        revision=now_ms,
        servers=_numbered(hosts, after=0, brokers=None),
        authorities=authority.certificate.decode(),
        fitting_brokers_max=FITTING_BROKERS_MAX,
    )
    return _signed_by(authority, cluster, password=new_password(), ca_round=SETTLED)


def recovered_plan(installed: Revision, *, now_ms: int) -> Plan:
    """Return a plan for what a server knows of its cluster, with a new CA and password.

    The cluster exists, so this plan can never found it.
    """
    cluster = replace(installed.cluster, created_ms=0)
    ancestry = replace(installed.ancestry, recovered_ms=max(now_ms, cluster.revision + 1))
    plan = _trusting_a_new_authority(cluster, now_ms)
    return replace(plan, ancestry=ancestry, brokers=cluster.servers[-1].brokers)


def new_password() -> str:
    """Return a password for the administrator."""
    return secrets.token_urlsafe(24)


def with_servers(plan: Plan, *, added: Sequence[str], removed: Sequence[str]) -> Plan:
    """Add and remove servers; those that are already so are skipped.

    Raises :exc:`CommandError` for an unknown server, and if too few would be left.
    """
    cluster = plan.cluster
    for name in removed:
        if name in added:
            raise CommandError(
                f"{name} cannot be both added and removed; if it has lost its data, keep the plan, "
                "and install its join file with --replace"
            )
        if name not in cluster.names and all(name != each.name for each in cluster.removed):
            raise CommandError(
                f"{name} is not a server of {cluster.name}; specify one of "
                f"{', '.join(cluster.names)}"
            )
    new = [name for name in added if name not in cluster.names]
    staying = tuple(each for each in cluster.servers if each.name not in removed)
    servers = staying + _numbered(new, after=cluster.last_number, brokers=plan.brokers)
    if len(servers) < (needed := min(len(cluster.servers), REPLICAS_FOR_FAILOVER)):
        raise CommandError(
            f"the replicas of {cluster.name} need {needed} servers, but only {len(servers)} would "
            "be left; name a new server in the same command"
        )
    gone = cluster.removed + tuple(each for each in cluster.servers if each.name in removed)
    return replace(plan, cluster=replace(cluster, servers=servers, removed=gone))


def with_brokers(plan: Plan, brokers: int, hosts: Sequence[str]) -> Plan:
    """Set the number of brokers of these servers, or else of all, and of later ones."""
    servers = tuple(
        replace(each, brokers=brokers) if not hosts or each.name in hosts else each
        for each in plan.cluster.servers
    )
    return replace(plan, brokers=brokers, cluster=replace(plan.cluster, servers=servers))


def restored_as(plan: Plan, cluster_id: str) -> Plan:
    """Return the plan for a restore of its cluster, which has a new id and is never founded."""
    return replace(plan, cluster=replace(plan.cluster, cluster_id=cluster_id, created_ms=0))


def in_round(plan: Plan, wanted: Round, *, now_ms: int) -> Plan:
    """Return the plan in a round of replacing its CA. A round that has begun is not repeated.

    The caller must have checked that the present round is complete, unless it is the last.
    """
    if plan.ca_round == SETTLED and wanted == TRUSTING:
        renewed = _trusting_a_new_authority(plan.cluster, now_ms)
        return replace(
            plan,
            cluster=renewed.cluster,
            authority_certificate=renewed.authority_certificate,
            authority_key=renewed.authority_key,
            ca_round=TRUSTING,
        )
    if (plan.ca_round, wanted) in {(SETTLED, SWITCHING), (TRUSTING, SETTLED)}:
        raise CommandError(
            f"round {wanted} of replacing the CA must follow round {wanted - 1}; use --new-ca "
            f"{wanted - 1} first"
        )
    if wanted <= plan.ca_round:
        return plan
    if wanted == SETTLED:
        plan = replace(plan, cluster=replace(plan.cluster, authorities=plan.authority_certificate))
    return replace(plan, ca_round=wanted)


def revised(plan: Plan, *, now_ms: int) -> Plan:
    """Return the plan with a revision that is higher than all before, and descends from them."""
    before = plan.cluster.revision
    # If the clock is behind, two copies of a plan must still get different revisions.
    revision = now_ms if now_ms > before else before + 1 + secrets.randbelow(_REVISION_SPREAD)
    revisions = (*plan.ancestry.revisions, before)[-ANCESTORS_MAX:]
    return replace(
        plan,
        cluster=replace(plan.cluster, revision=revision),
        ancestry=replace(plan.ancestry, revisions=revisions),
    )


def join_file(plan: Plan, server: Server, *, days: int, now_ms: int) -> JoinFile:
    """Return the join file of a server, with new keys and certificates."""
    authority, hosts = plan.authority(now_ms), (server.name, *plan.cluster.shared_names)
    ancestry = msgspec.json.encode(plan.ancestry).decode()
    installer = authority.issue(INSTALLER, days=days, note=ancestry)
    credentials = {
        name: installer if name == INSTALLER else authority.issue(name, days=days, hosts=hosts)
        for name in credential_names(server, BROKERS_PER_SERVER_MAX)
    }
    backup_secrets = BackupSecrets(
        credential=authority.issue(BACKUP_USER, days=days).combined.decode(),
        variables=plan.backup_variables,
    )
    return JoinFile(
        version=1,
        cluster=plan.cluster,
        server_name=server.name,
        written_ms=now_ms,
        password=plan.password,
        credentials={name: each.combined.decode() for name, each in credentials.items()},
        keeps_credentials=plan.ca_round == TRUSTING,
        backup_secrets=None if plan.cluster.backups is None else backup_secrets,
    )


def authority_prefix(name: str) -> str:
    """Return how the names of all CAs of the cluster ``name`` begin."""
    return f"Ottla {name[:40]} "


def _numbered(hosts: Sequence[str], *, after: int, brokers: int | None) -> tuple[Server, ...]:
    return tuple(
        Server(name=name, number=number, brokers=brokers)
        for number, name in enumerate(dict.fromkeys(hosts), after + 1)
    )


def _trusting_a_new_authority(cluster: Cluster, now_ms: int) -> Plan:
    authority = _new_authority(cluster.name, now_ms)
    trusting = replace(cluster, authorities=cluster.authorities + authority.certificate.decode())
    return _signed_by(authority, trusting, password=new_password(), ca_round=TRUSTING)


def _new_authority(name: str, now_ms: int) -> Credential:
    """TLS libraries find an issuer by its name, so two CAs of one cluster must not share it."""
    title = authority_prefix(name) + secrets.token_hex(4)
    return Authority.create(title, days=AUTHORITY_DAYS_MIN, now=lambda: _moment(now_ms)).credential


def _signed_by(authority: Credential, cluster: Cluster, *, password: str, ca_round: Round) -> Plan:
    return Plan(
        cluster=cluster,
        authority_certificate=authority.certificate.decode(),
        authority_key=authority.key.decode(),
        password=password,
        ca_round=ca_round,
    )


def _moment(time_ms: int) -> datetime:
    return datetime.fromtimestamp(time_ms / 1000, UTC)
