"""The list of checks. Each is a pure function of the facts."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from ottla.health import (
    access_checks,
    archive_checks,
    client_checks,
    cluster_checks,
    confirmation_checks,
    connector_checks,
    degradation_checks,
    disk_checks,
    key_index_checks,
    load_checks,
    machine_checks,
    settings_checks,
    size_limit_checks,
)
from ottla.health.facts import Facts
from ottla.health.finding import Finding

Check = Callable[[Facts], Iterator[Finding]]

CHECKS: Final[tuple[Check, ...]] = (
    cluster_checks.check_brokers,
    degradation_checks.check_demotions,
    degradation_checks.check_delays,
    load_checks.check_saturation,
    cluster_checks.check_quorum,
    cluster_checks.check_voter_racks,
    cluster_checks.check_partitions,
    cluster_checks.check_placement,
    cluster_checks.check_kept_records,
    key_index_checks.check_failures,
    size_limit_checks.check_size_limits,
    archive_checks.check_reads,
    archive_checks.check_uploads,
    archive_checks.check_deletions,
    archive_checks.check_description,
    archive_checks.check_store,
    machine_checks.check_addresses,
    disk_checks.check_failures,
    disk_checks.check_space,
    disk_checks.check_inodes,
    machine_checks.check_shared_disks,
    machine_checks.check_file_systems,
    machine_checks.check_open_files,
    machine_checks.check_memory,
    machine_checks.check_clocks,
    confirmation_checks.check_wrong_clocks,
    confirmation_checks.check_unconfirmed,
    confirmation_checks.check_postponed,
    confirmation_checks.check_replaced_settings,
    cluster_checks.check_replication,
    load_checks.check_shared_machines,
    cluster_checks.check_retention,
    settings_checks.check_conflicts,
    settings_checks.check_retained_sizes,
    settings_checks.check_record_sizes,
    settings_checks.check_default_replicas,
    settings_checks.check_differences,
    cluster_checks.check_certificates,
    cluster_checks.check_broker_authentication,
    access_checks.check_unmatchable,
    access_checks.check_super_users,
    cluster_checks.check_versions,
    client_checks.check_groups,
    client_checks.check_backlogs,
    client_checks.check_queues,
    client_checks.check_transactions,
    connector_checks.check_worker,
    connector_checks.check_connectors,
)


def examine(facts: Facts, *, with_consequences: bool = False) -> list[Finding]:
    """Return the findings of all checks, the most serious first.

    People get one finding per cause. Scripts, which match the names of checks, also need its
    consequences.
    """
    found = [finding for check in CHECKS for finding in check(facts)]
    found = [finding for finding in found if with_consequences or not finding.caused_by]
    return sorted(found, key=lambda finding: finding.severity)
