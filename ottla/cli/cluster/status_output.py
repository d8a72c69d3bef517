"""Prints a cluster's status, for a terminal or for programs.

At a terminal: facts, a table of the brokers, a table of the partitions that need attention. In a
pipe, one line for each of these, its kind first, tabs between the cells::

    cluster             ID  controller  topics  partitions  under-replicated  offline  moving
    quorum              leader  term  voters  linked voters
    broker              id  address  rack  state  leaders  replicas  part in the quorum
    server              name  rack  brokers  those that are down   (if the table has servers)
    disk                id of a broker  stalled, full or failed  reason
    demoted             id of a broker  cause  since, in milliseconds since 1970  description
    offline             partition  leader  replicas  in sync
    under-replicated    (likewise)
    upgrade             metadata level  latest level  versions of the brokers   (if not finished)
    copy                partition  broker  end  committed  condition
    kept                partition  broker  first offset  bytes  directory   (truncated records)
    certificate         id of a broker  the day on which its certificate ends; from 30 days before

A terminal gets at most :data:`LISTED_MAX` partitions of each kind; programs get all.
"""

import sys
import time
from collections.abc import Iterable, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from itertools import chain, repeat
from typing import Final

from ottla.cli.output import print_facts, print_json, print_table, say
from ottla.client.admin.servers import Server, are_groups
from ottla.model.ids import NO_BROKER
from ottla.model.limits import REPORTED_LOGS_MAX
from ottla.model.wording import named
from ottla.tools.health.status import (
    BrokerStatus,
    ClusterStatus,
    CopyStatus,
    KeptStatus,
    PartitionStatus,
)

LISTED_MAX: Final = 20

_BROKER_COLUMNS: Final = ("broker", "address", "rack", "state", "leaders", "replicas", "metadata")
_SERVER_COLUMNS: Final = ("server", "broker", "port", "state", "leaders", "replicas", "metadata")
_PARTITION_COLUMNS: Final = ("partition", "leader", "replicas", "in sync")
_COPY_COLUMNS: Final = ("partition", "broker", "ends at", "committed up to", "condition")
_KEPT_COLUMNS: Final = ("partition", "broker", "from offset", "bytes", "directory")
_WHAT_TO_DO_WITH_KEPT: Final = (
    "Records that were truncated and may have been acknowledged. On their broker, `ottla log dump "
    "--records DIRECTORY` shows them: produce again what is missing, and remove the directory."
)


def print_status(status: ClusterStatus) -> None:
    """Print the status, for a person if one is there."""
    _warn(status)
    if not sys.stdout.isatty():
        print_table((), list(_lines(status)))
        return
    print_facts(_facts(status))
    print()
    _print_brokers(status)
    for sentence in _about_brokers(status):
        print(sentence)
    for broker_id, day in _certificates(status):
        print(
            f"The certificate of broker {broker_id} expires on {day}; renew it with 'ottla certs "
            "renew --out DIR', or with a new plan if it was installed from one."
        )
    for kind, partitions in _troubles(status):
        if partitions:
            print(f"{len(partitions):,} {kind}")
            _print_first(_PARTITION_COLUMNS, [*map(_partition_row, partitions)])
    if status.copies:
        print(
            "Available replicas; 'ottla cluster elect-leaders --unclean' elects the most "
            "complete one, and loses the records that it lacks."
        )
        _print_first(_COPY_COLUMNS, [*map(_copy_row, status.copies)])
    if status.kept_truncations:
        print(_WHAT_TO_DO_WITH_KEPT)
        _print_first(_KEPT_COLUMNS, [*map(_kept_row, status.kept_truncations)])


def print_status_json(status: ClusterStatus) -> None:
    """Print the status for programs."""
    print_json(asdict(status))


def _warn(status: ClusterStatus) -> None:
    if unchecked := status.unchecked_brokers:
        say(
            f"Warning: this status omits the disks and kept records of broker {named(unchecked)}, "
            "which did not respond in time or rejected the request."
        )
    if len(status.copies) >= REPORTED_LOGS_MAX:
        say(f"Warning: only {REPORTED_LOGS_MAX:,} replicas of the offline partitions are listed.")


def _print_first(columns: Sequence[str], rows: Sequence[Sequence[object]]) -> None:
    print_table(columns, rows[:LISTED_MAX])
    if (more := len(rows) - LISTED_MAX) > 0:
        print(f"and {more:,} more\n")


def _print_brokers(status: ClusterStatus) -> None:
    if are_groups(status.servers):
        print_table(_SERVER_COLUMNS, list(_rows_by_server(status)))
    else:
        print_table(_BROKER_COLUMNS, [*map(_broker_row, status.brokers)])


def _about_brokers(status: ClusterStatus) -> Iterable[str]:
    for server in _servers(status):
        if _down(status, server) == server.broker_ids:
            yield f"Server {server.name} is down or unreachable."
    for disk in status.disks:
        yield f"Broker {disk.broker_id} takes no records: {disk.reason}."
    for demotion in status.demotions:
        yield f"{demotion.description}."


def _facts(status: ClusterStatus) -> dict[str, object]:
    quorum = status.quorum
    linked = f"{len(quorum.linked)} of {len(quorum.voters)} voters connected"
    if not quorum.has_majority:
        linked += ": no majority, so this status may be outdated"
    leader = f"broker {quorum.leader_id} leads" if quorum.leader_id != NO_BROKER else "no leader"
    facts = {
        "cluster": status.cluster_id,
        "controller": _controller(status),
        "quorum": f"{leader}, term {quorum.term:,}, {linked}",
        "topics": status.topics,
        "partitions": f"{status.partitions:,}, {_in_trouble(status)}",
    }
    if _is_being_upgraded(status):
        facts["upgrade"] = (
            f"{_versions(status)}; run 'ottla cluster finish-upgrade' once no downgrade is needed"
        )
    return facts


def _is_being_upgraded(status: ClusterStatus) -> bool:
    return status.metadata_level < status.latest_metadata_level


def _versions(status: ClusterStatus) -> str:
    """Return the versions in the cluster, and which brokers have them."""
    brokers: dict[str, list[str]] = {}
    for broker in status.brokers:
        brokers.setdefault(broker.version or "unknown", []).append(str(broker.broker_id))
    return ", ".join(f"{version} on {','.join(ids)}" for version, ids in sorted(brokers.items()))


def _in_trouble(status: ClusterStatus) -> str:
    counts = {
        "offline": status.offline_partitions,
        "unwritable": len(status.unwritable),
        "under-replicated": len(status.under_replicated),
    }
    troubles = [f"{count:,} {kind}" for kind, count in counts.items() if count] or ["all healthy"]
    if status.moving:
        troubles.append(f"{status.moving:,} being reassigned")
    return ", ".join(troubles)


def _troubles(status: ClusterStatus) -> Iterable[tuple[str, Sequence[PartitionStatus]]]:
    yield "offline", status.offline
    yield "unwritable", status.unwritable
    yield "under-replicated", status.under_replicated


def _certificates(status: ClusterStatus) -> Iterable[tuple[int, str]]:
    """Yield the brokers whose certificates end soon or have ended, and the day."""
    now_ms = round(time.time() * 1000)
    for broker in status.brokers:
        if broker.certificate_ends_soon(now_ms):
            ends = datetime.fromtimestamp(broker.certificate_ends_at_ms / 1000, UTC)
            yield broker.broker_id, ends.strftime("%Y-%m-%d")


def _controller(status: ClusterStatus) -> str:
    if status.controller_id == NO_BROKER:
        return "none"
    name = f"broker {status.controller_id}"
    return name if status.has_controller else f"none; it was {name}, so this status may be outdated"


def _servers(status: ClusterStatus) -> Sequence[Server]:
    return status.servers if are_groups(status.servers) else ()


def _down(status: ClusterStatus, server: Server) -> tuple[int, ...]:
    """Return the server's brokers that are fenced, and do not report a stalled disk."""
    fenced = {each.broker_id for each in status.brokers if each.state == "fenced"}
    fenced -= {disk.broker_id for disk in status.disks}
    return tuple(each for each in server.broker_ids if each in fenced)


def _rows_by_server(status: ClusterStatus) -> Iterable[Sequence[object]]:
    """Yield a row per broker; a server's first rows have its name, and its rack if that differs."""
    left = {each.broker_id: each for each in status.brokers}

    def row(label: str, broker: BrokerStatus) -> Sequence[object]:
        broker_id, address, _, *rest = _broker_row(broker)
        return label, broker_id, str(address).rpartition(":")[2], *rest

    for server in status.servers:
        rack = f"rack {server.rack}" if server.rack not in ("", server.name) else ""
        labels = [server.name, rack] if server.broker_ids[1:] else [f"{server.name} {rack}".strip()]
        for label, broker_id in zip(chain(labels, repeat("")), server.broker_ids, strict=False):
            yield row(label, left.pop(broker_id))
    yield from (row("unknown", broker) for broker in left.values())


def _broker_row(broker: BrokerStatus) -> Sequence[object]:
    return (
        broker.broker_id,
        broker.address,
        broker.rack,
        broker.state,
        broker.leaders,
        broker.replicas,
        broker.metadata,
    )


def _partition_row(partition: PartitionStatus) -> Sequence[object]:
    return (
        partition.name,
        partition.leader if partition.leader != NO_BROKER else "none",
        ",".join(map(str, partition.replicas)),
        ",".join(map(str, partition.in_sync_replicas)),
    )


def _copy_row(copy: CopyStatus) -> Sequence[object]:
    return copy.partition, copy.broker_id, copy.end_offset, copy.committed, copy.condition


def _kept_row(kept: KeptStatus) -> Sequence[object]:
    return kept.partition, kept.broker_id, kept.first_offset, kept.size_bytes, kept.path


def _lines(status: ClusterStatus) -> Iterable[Sequence[object]]:
    yield (
        "cluster",
        status.cluster_id,
        status.controller_id,
        status.topics,
        status.partitions,
        len(status.under_replicated),
        status.offline_partitions,
        status.moving,
    )
    quorum = status.quorum
    yield (
        "quorum",
        quorum.leader_id,
        quorum.term,
        ",".join(map(str, quorum.voters)),
        ",".join(map(str, quorum.linked)),
    )
    yield from (("broker", *_broker_row(broker)) for broker in status.brokers)
    for server in _servers(status):
        ids = (server.broker_ids, _down(status, server))
        yield "server", server.name, server.rack, *(",".join(map(str, each)) for each in ids)
    for disk in status.disks:
        yield "disk", disk.broker_id, disk.state, disk.reason
    for each in status.demotions:
        yield "demoted", each.broker_id, each.cause, each.since_ms, each.description
    for certificate in _certificates(status):
        yield ("certificate", *certificate)
    for kind, partitions in _troubles(status):
        for partition in partitions:
            yield (kind, *_partition_row(partition))
    if _is_being_upgraded(status):
        yield "upgrade", status.metadata_level, status.latest_metadata_level, _versions(status)
    for copy in status.copies:
        yield ("copy", *_copy_row(copy))
    for kept in status.kept_truncations:
        yield ("kept", *_kept_row(kept))
