"""The list of checks. Each is a pure function of the facts."""

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from typing import Final

from ottla.client.admin.servers import servers_of
from ottla.model.replacing import replace
from ottla.model.wording import named
from ottla.tools.health import (
    access_checks,
    archive_checks,
    backup_checks,
    client_checks,
    cluster_checks,
    confirmation_checks,
    connector_checks,
    coordinator_checks,
    degradation_checks,
    disk_checks,
    erasure_checks,
    key_index_checks,
    link_checks,
    load_checks,
    machine_checks,
    mirror_checks,
    omissions,
    plan_checks,
    producer_checks,
    settings_checks,
    size_limit_checks,
)
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding

Check = Callable[[Facts], Iterator[Finding]]

CHECKS: Final[tuple[Check, ...]] = (
    cluster_checks.check_brokers,
    access_checks.check_entrances,
    plan_checks.check_missing_servers,
    degradation_checks.check_demotions,
    degradation_checks.check_delays,
    load_checks.check_saturation,
    cluster_checks.check_quorum,
    cluster_checks.check_voter_racks,
    link_checks.check_links,
    cluster_checks.check_partitions,
    cluster_checks.check_placement,
    cluster_checks.check_kept_records,
    cluster_checks.check_stray_directories,
    key_index_checks.check_failures,
    size_limit_checks.check_size_limits,
    mirror_checks.check_mirrors,
    archive_checks.check_reads,
    archive_checks.check_uploads,
    archive_checks.check_deletions,
    archive_checks.check_description,
    archive_checks.check_store,
    backup_checks.check_age,
    erasure_checks.check_stuck,
    machine_checks.check_addresses,
    disk_checks.check_failures,
    disk_checks.check_damage,
    disk_checks.check_space,
    disk_checks.check_inodes,
    machine_checks.check_shared_disks,
    machine_checks.check_file_systems,
    machine_checks.check_open_files,
    machine_checks.check_memory,
    machine_checks.check_compiled,
    machine_checks.check_clocks,
    confirmation_checks.check_wrong_clocks,
    confirmation_checks.check_unconfirmed,
    confirmation_checks.check_postponed,
    confirmation_checks.check_replaced_settings,
    cluster_checks.check_replication,
    load_checks.check_shared_machines,
    load_checks.check_replica_sets,
    cluster_checks.check_retention,
    settings_checks.check_conflicts,
    settings_checks.check_retained_sizes,
    settings_checks.check_record_sizes,
    settings_checks.check_default_replicas,
    settings_checks.check_differences,
    cluster_checks.check_certificates,
    access_checks.check_unmatchable,
    access_checks.check_super_users,
    cluster_checks.check_versions,
    client_checks.check_groups,
    client_checks.check_backlogs,
    client_checks.check_missed_records,
    client_checks.check_queues,
    client_checks.check_dead_letters,
    client_checks.check_transactions,
    producer_checks.check_evictions,
    coordinator_checks.check_memory,
    connector_checks.check_worker,
    connector_checks.check_connectors,
    omissions.check_omissions,
)


def examine(facts: Facts, *, with_consequences: bool = False) -> list[Finding]:
    """Return the findings of all checks, the most serious first.

    People get one finding per cause. Scripts, which match the names of checks, also need its
    consequences.
    """
    found = [each for check in CHECKS for each in _once_per_server(facts, [*check(facts)])]
    found = [finding for finding in found if with_consequences or not finding.caused_by]
    return sorted(found, key=lambda finding: finding.severity)


def _once_per_server(facts: Facts, findings: Sequence[Finding]) -> Iterator[Finding]:
    """Let the first of a server's brokers stand for the others that need the same remedy."""
    servers = {at: each for each in servers_of(facts.cluster.brokers) for at in each.broker_ids}
    alike: dict[Hashable, list[Finding]] = defaultdict(list)
    for index, each in enumerate(findings):
        server = None if each.broker_id is None or each.caused_by else servers.get(each.broker_id)
        alike[(server, each.severity, each.remedy, each.command) if server else index].append(each)
    for first, *others in alike.values():
        if not others or first.broker_id is None:
            yield first
            continue
        also = f"broker {named([each.broker_id for each in others])}"
        where = servers[first.broker_id].name
        yield replace(first, problem=f"{first.problem} Also on {where}: {also}.")
        yield from (replace(each, caused_by=first.check) for each in others)
