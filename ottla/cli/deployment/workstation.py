"""Implements ``ottla server plan``.

``plan.json`` is the only state, and is replaced first. The profile, ``ca.pem`` and the join files
are derived from it each time, so repeating the command restores whatever is missing.
"""

import os
import shlex
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from ottla.cli.deployment import plan as plans
from ottla.cli.deployment.backup_plan import (
    WantedBackups,
    changed_backups,
    check_location_after_restore,
    variables_for,
)
from ottla.cli.deployment.files import PRIVATE, PUBLIC, write_file
from ottla.cli.deployment.founding import founder_of, is_recent
from ottla.cli.deployment.handshakes import RELOADED_WITHIN_S, is_listening, presented_certificate
from ottla.cli.deployment.join_file import (
    ADMINISTRATOR,
    BROKERS_PER_SERVER_MAX,
    Cluster,
    decode,
    encode,
)
from ottla.cli.deployment.layout import GRPC_PORT, KAFKA_PORT, Installation, first_addresses
from ottla.cli.deployment.lineage import descends, is_same_plan
from ottla.cli.deployment.plan import SETTLED, SWITCHING, TRUSTING, Plan, Round
from ottla.cli.deployment.prometheus import write_prometheus_files
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.client.profile import load_profile, profile_file
from ottla.common.config.addresses import Address
from ottla.common.security.expiry import DAY_MS, day
from ottla.model.errors import InvalidConfigError
from ottla.model.replacing import replace

ROUND_POLL_S: Final = 0.5
_DIRECTORY_MODE: Final = 0o700

_ROUNDS: Final = {
    TRUSTING: "Round 1 of replacing the CA: servers trust both, and keep their certificates. "
    "Before --new-ca 2, give every application the new {ca}.",
    SWITCHING: "Round 2 of replacing the CA: servers use the new one. Continue with --new-ca 3.",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Wanted:
    """The options of the command."""

    name: str
    days: int
    hosts: Sequence[str] = ()
    removed: Sequence[str] = ()
    brokers: int | None = None
    shared_names: Sequence[str] = ()
    ca_round: Round | None = None
    new_password: bool = False
    restored_id: str | None = None
    backups: WantedBackups = field(default_factory=WantedBackups)
    recover_from: bytes | None = None
    """The content of a server's ``server.json``."""


def make_plan(wanted: Wanted, *, patience_s: float = RELOADED_WITHIN_S) -> None:
    """Create or change a plan, write its files, and say what to do with them."""
    profile, now_ms = profile_file(wanted.name, os.environ), time.time_ns() // 1_000_000
    directory = profile.with_suffix("")
    try:
        is_new = not (
            wanted.recover_from or wanted.restored_id or (directory / "plan.json").exists()
        )
        before = _present_plan(wanted, directory, profile, now_ms)
        plan = _changed(before, wanted, now_ms)
        if plan.ca_round > before.ca_round:
            _check_round_is_complete(before, directory, now_ms, patience_s)
        _write(plan, directory, profile, days=wanted.days, now_ms=now_ms)
    except OSError as error:
        raise CommandError(
            f"cannot use {error.filename or directory}: {error.strerror}; correct its permissions, "
            "or set XDG_CONFIG_HOME to another directory"
        ) from error
    ends_ms = round(plan.authority(now_ms).ends.timestamp() * 1000)
    if ends_ms < now_ms + wanted.days * DAY_MS:
        say(
            f"the CA expires on {day(ends_ms)}, and so do these certificates; begin with --new-ca 1"
        )
    if not is_new and is_recent(plan.cluster, now_ms):
        for advice in _if_never_run(before.cluster, plan.cluster, wanted, directory):
            print(advice, end="\n\n")
    print(_next_steps(plan, directory, is_new=is_new))


def _present_plan(wanted: Wanted, directory: Path, profile: Path, now_ms: int) -> Plan:
    file, recovered = directory / "plan.json", None
    if wanted.recover_from is not None:
        remedy = "pass a server's /etc/ottla/server.json on standard input"
        found = decode(wanted.recover_from, Installation, what="the input", remedy=remedy)
        recovered = replace(found, cluster=replace(found.cluster, name=wanted.name))
    if file.exists():
        remedy = "restore it, or remove it and use --recover"
        plan = decode(file.read_bytes(), Plan, what=str(file), remedy=remedy)
        if recovered is not None and not is_same_plan(plan, recovered):
            raise CommandError(f"{file} is the plan of another cluster; choose another name")
        if recovered is None or descends(plan, recovered):
            return plan
    elif profile.exists() and (
        recovered is None or _pinned_in(profile) != recovered.cluster.cluster_id
    ):
        raise CommandError(
            f"the profile {profile} exists, but {file} does not; choose another name for a new "
            "cluster, or use --recover if the plan is lost"
        )
    if recovered is not None:
        return plans.recovered_plan(recovered, now_ms=now_ms)
    if not wanted.hosts or wanted.removed or wanted.ca_round:
        raise CommandError(
            f"there is no plan {wanted.name} in {directory.parent}; specify only servers to create "
            "one, or use --recover if it is lost"
        )
    return plans.new_plan(wanted.name, wanted.hosts, now_ms=now_ms)


def _pinned_in(profile: Path) -> object:
    try:
        return load_profile(str(profile), environment={}).values.get("cluster_id")
    except InvalidConfigError:
        return None


def _changed(plan: Plan, wanted: Wanted, now_ms: int) -> Plan:
    plan = plans.with_servers(plan, added=wanted.hosts, removed=wanted.removed)
    if wanted.brokers is not None:
        plan = plans.with_brokers(plan, wanted.brokers, wanted.hosts)
    if wanted.shared_names:
        names = tuple(dict.fromkeys(wanted.shared_names))
        plan = replace(plan, cluster=replace(plan.cluster, shared_names=names))
    plan = _with_backups(plan, wanted)
    if wanted.restored_id is not None:
        plan = plans.restored_as(plan, wanted.restored_id)
    if wanted.new_password:
        plan = replace(plan, password=plans.new_password())
    if wanted.ca_round is not None:
        plan = plans.in_round(plan, wanted.ca_round, now_ms=now_ms)
    return plans.revised(plan, now_ms=now_ms)


def _with_backups(plan: Plan, wanted: Wanted) -> Plan:
    """Return the plan with the wanted backup settings.

    Only ``--backups`` reads keys, so those of an unrelated shell never replace the plan's.
    """
    backups = changed_backups(plan.cluster.backups, wanted.backups)
    if wanted.restored_id not in {None, plan.cluster.cluster_id}:
        check_location_after_restore(plan.cluster.backups, backups)
    if wanted.backups.location is not None:
        variables = None if backups is None else variables_for(backups.location, os.environ)
        plan = replace(plan, backup_variables=variables)
    return replace(plan, cluster=replace(plan.cluster, backups=backups))


def _check_round_is_complete(plan: Plan, directory: Path, now_ms: int, patience_s: float) -> None:
    """Check that the current round of replacing the CA is installed on every server.

    After round 1 every broker accepts the new CA's clients, and after round 2 it presents a
    certificate of the new CA.
    """
    trusted = plan.cluster.authorities if plan.ca_round == TRUSTING else plan.authority_certificate
    deadline_s = time.monotonic() + patience_s
    with tempfile.TemporaryDirectory() as temporary:
        client = Path(temporary) / "client.pem"
        write_file(client, plan.authority(now_ms).issue("round-check", days=1).combined, PRIVATE)
        for name in plan.cluster.names:
            while (problem := _problem_of(name, trusted, client)) is not None:
                if time.monotonic() >= deadline_s:
                    raise CommandError(
                        f"round {plan.ca_round} of replacing the CA is not complete: {problem}; "
                        f"install {directory / name}.join there, or --remove the server if it is "
                        "lost, and then repeat this command"
                    )
                time.sleep(ROUND_POLL_S)


def _problem_of(name: str, trusted: str, client: Path) -> str | None:
    """Ask the brokers at consecutive ports. One that is down reads the files when it starts."""
    for index in range(BROKERS_PER_SERVER_MAX):
        address = Address(name, GRPC_PORT + index)
        if not is_listening(address):
            return None if index else f"{address} is unavailable"
        try:
            presented_certificate(address, trusted, client)
        except OSError:
            return f"{address} does not have that round yet"
    return None


def _write(plan: Plan, directory: Path, profile: Path, *, days: int, now_ms: int) -> None:
    cluster = plan.cluster
    joins = [plans.join_file(plan, each, days=days, now_ms=now_ms) for each in cluster.servers]
    directory.mkdir(mode=_DIRECTORY_MODE, parents=True, exist_ok=True)
    write_file(directory / "plan.json", encode(plan), PRIVATE)
    write_file(directory / "ca.pem", cluster.authorities.encode(), PUBLIC)
    write_file(profile, _profile_text(cluster, directory.name, plan.password).encode(), PRIVATE)
    write_prometheus_files(cluster, plan.authority(now_ms), directory)
    for file in directory.glob("*.join"):
        if file.stem not in cluster.names:
            file.unlink()
    for each in joins:
        write_file(directory / f"{each.server_name}.join", encode(each), PRIVATE)


def _profile_text(cluster: Cluster, directory: str, password: str) -> str:
    return (
        "# Each new plan replaces this file.\n"
        f'bootstrap_servers = "{first_addresses(cluster.servers, GRPC_PORT)}"\n'
        f'kafka_bootstrap_servers = "{first_addresses(cluster.servers, KAFKA_PORT)}"\n'
        f'cluster_id = "{cluster.cluster_id}"\n'
        f'ssl_ca_location = "{directory}/ca.pem"\n'
        f'username = "{ADMINISTRATOR}"\n'
        f'password = "{password}"\n'
    )


def _if_never_run(
    before: Cluster, cluster: Cluster, wanted: Wanted, directory: Path
) -> Iterator[str]:
    """Yield advice for a plan that may correct a first attempt; only the servers can tell."""
    kept = [name for name in cluster.names if name not in wanted.hosts]
    if kept and not wanted.removed and cluster.names != before.names:
        yield (
            f"The plan still has {', '.join(kept)}. To take out a wrong name, repeat this "
            "command with --remove NAME."
        )
    if (founder := founder_of(cluster)) is None:
        yield (
            "If the cluster has never run, make a plan with another name instead, because only "
            "the first server of a plan can create it, and that was removed."
        )
    else:
        yield f"If the cluster has never run, create it first:\n\n{_creation(founder, directory)}"


def _creation(name: str, directory: Path) -> str:
    return f"  ssh {name} sudo ottla server install --new < {_quoted_file(name, directory)}"


def _quoted_file(name: str, directory: Path) -> str:
    return shlex.quote(f"{directory / name}.join")


def _next_steps(plan: Plan, directory: Path, *, is_new: bool) -> str:
    lines = [f"The plan and its secrets are in {directory}. Install it, one server at a time:", ""]
    for index, name in enumerate(plan.cluster.names):
        if is_new and not index:
            lines.append(_creation(name, directory))
        else:
            lines.append(
                f"  ssh {name} sudo ottla server install < {_quoted_file(name, directory)}"
            )
    if plan.ca_round != SETTLED:
        lines += ["", _ROUNDS[plan.ca_round].format(ca=directory / "ca.pem")]
    lines += ["", f"Then check the cluster: ottla doctor --profile {directory.name}"]
    return "\n".join([*lines, f"The configuration for Prometheus is in {directory / 'prometheus'}"])
