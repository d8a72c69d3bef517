"""Implements the ``ottla cluster`` commands for leaders, voters, upgrades and settings."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from typing import Final

from ottla.cli.admin_call import with_admin
from ottla.cli.confirmation import confirm, confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.client.admin.admin import Admin
from ottla.client.admin.values import ClusterDescription, PartitionDescription, ReportedLog
from ottla.client.errors import PartialFailureError
from ottla.model.administration import (
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    QuorumDescription,
    QuorumNode,
)
from ottla.model.errors import OttlaError
from ottla.model.ids import NO_BROKER, TopicPartition
from ottla.model.limits import REPORTED_LOGS_MAX
from ottla.model.wording import counted, named
from ottla.tools.stakes.settings import Values, changes_of, is_inert, of_settings

LINKED_WITHIN_S: Final = 10.0
"""A voter asks again every second or so whether it is let in."""

LINKED_POLL_S: Final = 0.1

_PLACES: Final[Mapping[ConfigSource, str]] = {
    ConfigSource.DYNAMIC_BROKER_CONFIG: "set for this broker",
    ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG: "set for all brokers",
    ConfigSource.STATIC_BROKER_CONFIG: "its configuration",
    ConfigSource.DEFAULT_CONFIG: "default",
}


# --- Leaders --------------------------------------------------------------------------


def elect_preferred_leaders(
    connection: Connection, topics: Sequence[str], *, as_json: bool
) -> None:
    """Let first replicas lead where others do."""

    async def call(admin: Admin) -> tuple[list[TopicPartition], dict[str, OttlaError]]:
        snapshot = await _snapshot(admin, topics)
        others = [name for name, part in snapshot.items() if part.leader != part.replicas[0]]
        return await _elect(admin, sorted(others), unclean=False)

    _report(*with_admin(connection, call), as_json=as_json)


def elect_any_leaders(
    connection: Connection, topics: Sequence[str], *, yes: bool, as_json: bool
) -> None:
    """Let any replica lead where there is no leader, at the cost of records."""

    async def find(admin: Admin) -> tuple[list[TopicPartition], list[ReportedLog]]:
        snapshot = await _snapshot(admin, topics)
        found = sorted(name for name, part in snapshot.items() if part.leader == NO_BROKER)
        return found, await admin.list_reported_logs() if found else []

    leaderless, logs = with_admin(connection, find)
    if leaderless:
        say(
            f"{counted(len(leaderless), 'partition')} without a leader: no replica with all "
            "records is available. Electing another replica LOSES every record that it lacks, "
            "including acknowledged ones. Wait instead if the other brokers may return."
        )
        _say_what_there_is(leaderless, logs)
        confirm("Elect leaders and lose those records?", yes=yes)

    async def call(admin: Admin) -> tuple[list[TopicPartition], dict[str, OttlaError]]:
        return await _elect(admin, leaderless, unclean=True)

    _report(*with_admin(connection, call), as_json=as_json)


def elect_named_leader(
    connection: Connection, topics: Sequence[str], leader: int, *, yes: bool, as_json: bool
) -> None:
    """Let one broker lead what it has of these topics, whatever others have."""

    async def find(admin: Admin) -> list[TopicPartition]:
        snapshot = await _snapshot(admin, topics)
        found = sorted(name for name, part in snapshot.items() if leader in part.replicas)
        if not found:
            replicas = sorted({replica for part in snapshot.values() for replica in part.replicas})
            raise CommandError(
                f"broker {leader} has no replica of {', '.join(topics)}; "
                f"specify one of the brokers {', '.join(map(str, replicas))} with --leader"
            )
        return found

    partitions = with_admin(connection, find)
    say(
        f"Broker {leader} will lead {', '.join(map(str, partitions))}. Every record that it "
        "lacks is LOST, including acknowledged records on other replicas."
    )
    confirm("Keep only this broker's records?", yes=yes)

    async def call(admin: Admin) -> tuple[list[TopicPartition], dict[str, OttlaError]]:
        return await _elect(admin, partitions, unclean=True, leader=leader)

    _report(*with_admin(connection, call), as_json=as_json)


def _say_what_there_is(partitions: Sequence[TopicPartition], logs: Sequence[ReportedLog]) -> None:
    """Say of each partition what its living replicas have, and what the best of them lacks."""
    if len(logs) >= REPORTED_LOGS_MAX:
        # The list is truncated, perhaps within its last partition.
        complete = {log.topic_partition for log in logs} - {logs[-1].topic_partition}
        if omitted := [each for each in partitions if each not in complete]:
            say(
                f"the losses of {counted(len(omitted), 'partition')} are not shown, because the "
                f"controller lists at most {REPORTED_LOGS_MAX:,} replicas: {named(omitted)}"
            )
        partitions = [each for each in partitions if each in complete]
    for partition in partitions:
        copies = [log for log in logs if log.topic_partition == partition]
        if not copies:
            say(f"{partition}: no replica has reported its offsets")
            continue
        committed = max(copy.high_watermark for copy in copies)
        most = max((copy.end_offset for copy in copies if copy.condition != "damaged"), default=0)
        listed = ", ".join(
            f"broker {copy.broker_id} "
            + ("is damaged" if copy.condition == "damaged" else f"ends at {copy.end_offset:,}")
            for copy in copies
        )
        lost = f"; at least {committed - most:,} committed records LOST" if most < committed else ""
        say(f"{partition}: {listed}{lost}")


async def _snapshot(
    admin: Admin, topics: Sequence[str]
) -> dict[TopicPartition, PartitionDescription]:
    return {
        TopicPartition(topic.name, partition.partition): partition
        for topic in await admin.describe_topics(topics or None, include_internal=True)
        for partition in topic.partitions
    }


async def _elect(
    admin: Admin,
    partitions: Sequence[TopicPartition],
    *,
    unclean: bool,
    leader: int | None = None,
) -> tuple[list[TopicPartition], dict[str, OttlaError]]:
    """Return where a leader was elected, and elsewhere why not."""
    try:
        return await admin.elect_leaders(partitions, unclean=unclean, leader=leader), {}
    except PartialFailureError as error:
        return list(error.results), dict(error.errors)
    except OttlaError as error:
        if len(partitions) != 1:
            raise
        return [], {str(partitions[0]): error}


def _report(
    elected: Sequence[TopicPartition], errors: Mapping[str, OttlaError], *, as_json: bool
) -> None:
    if as_json:
        print_json(
            {
                "elected": list(map(str, elected)),
                "errors": {name: str(error) for name, error in errors.items()},
            }
        )
    elif elected:
        print(f"elected {counted(len(elected), 'leader')}")
    elif not errors:
        print("nothing to elect: no partition needs a new leader")
    if errors:
        raise CommandError("\n".join(f"{name}: {error}" for name, error in errors.items()))


# --- Voters ---------------------------------------------------------------------------


def readmit_voter(connection: Connection, broker_id: int, *, yes: bool) -> None:
    """Explain what it means, and let a voter with a new directory vote."""
    node = with_admin(connection, lambda admin: _voter(admin, broker_id))
    offered = node.offered_directory_id
    if offered is None:
        how = (
            "it is connected and voting"
            if node.is_connected
            else "it has not asked to join; start it first"
        )
        raise CommandError(f"broker {broker_id} does not need to be readmitted: {how}")
    say(
        f"Broker {broker_id} now has a different data directory ({offered.hex()}) than when it "
        "last voted. It has lost its votes and the metadata that it acknowledged, and will "
        "replicate both again. That is safe if the other voters have all metadata: keep them "
        "running, and readmit one voter at a time. The previous directory must never be used "
        "again."
    )
    confirm(f"Let broker {broker_id} vote with its new directory?", yes=yes)

    async def readmit(admin: Admin) -> bool:
        await admin.readmit_voter(broker_id, offered)
        deadline_s = time.monotonic() + LINKED_WITHIN_S
        while time.monotonic() < deadline_s:
            found = await _voter(admin, broker_id)
            if found.is_connected and found.offered_directory_id is None:
                return True
            await asyncio.sleep(LINKED_POLL_S)
        return False

    if with_admin(connection, readmit):
        print(f"broker {broker_id} votes again")
    else:
        print(f"broker {broker_id} may vote again")
        say(
            "it has not connected to the other voters yet; 'ottla cluster status' shows when it has"
        )


async def _voter(admin: Admin, broker_id: int) -> QuorumNode:
    quorum = await leaders_quorum(admin)
    for node in quorum.nodes:
        if node.broker_id == broker_id and node.is_voter:
            return node
    voters = ", ".join(str(node.broker_id) for node in quorum.nodes if node.is_voter)
    raise CommandError(
        f"broker {broker_id} is not a voter of the metadata quorum; the voters are {voters}"
    )


async def leaders_quorum(admin: Admin) -> QuorumDescription:
    """Return the quorum as its leader sees it, or any broker if there is none."""
    seen = await admin.describe_quorum()
    if seen.leader_id == NO_BROKER:
        return seen
    try:
        return await admin.describe_quorum(seen.leader_id)
    except OttlaError:
        return seen


# --- Upgrades -------------------------------------------------------------------------


def finish_upgrade(connection: Connection, *, dry_run: bool, yes: bool) -> None:
    """Warn that there is no way back, and raise the metadata level to the latest."""

    async def look(admin: Admin) -> tuple[int, ClusterDescription]:
        return await admin.raise_metadata_level(validate_only=True), await admin.describe_cluster()

    level, cluster = with_admin(connection, look)
    if cluster.metadata_level >= level:
        print(f"nothing to finish: the cluster is at metadata level {cluster.metadata_level}")
        return
    say(
        f"The cluster is at metadata level {cluster.metadata_level}, and all its brokers can "
        f"read level {level}. After raising the level, no broker can be downgraded to an older "
        "version."
    )
    if dry_run:
        return
    confirm("Finish the upgrade?", yes=yes)
    with_admin(connection, lambda admin: admin.raise_metadata_level(level))
    print(f"the cluster is at metadata level {level}")


# --- Settings -------------------------------------------------------------------------


def list_configs(
    connection: Connection, broker_id: int | None, *, everything: bool, as_json: bool
) -> None:
    """List settings of a broker, or those that were changed for all."""
    resource = _resource(broker_id)

    async def call(admin: Admin) -> list[ConfigEntry]:
        return (await admin.describe_configs([resource]))[resource]

    entries = [
        entry
        for entry in with_admin(connection, call)
        if everything or entry.source is not ConfigSource.DEFAULT_CONFIG
    ]
    if as_json:
        print_json(
            {
                entry.key: {
                    "value": entry.value,
                    "source": entry.source.name,
                    "default": entry.default_value,
                    "read_only": entry.is_read_only,
                }
                for entry in entries
            }
        )
        return
    print_table(
        ("setting", "value", "from", "default"),
        [
            (
                entry.key,
                entry.value,
                _PLACES.get(entry.source, entry.source.name),
                entry.default_value,
            )
            for entry in entries
        ],
    )


def alter_configs(
    connection: Connection, broker_id: int | None, values: Values, *, yes: bool
) -> None:
    """Change settings of one broker, or the defaults of all brokers."""
    resource = _resource(broker_id)
    stakes = with_admin(connection, lambda admin: of_settings(admin, resource, values))
    confirm_stakes(stakes, f"Change the settings of {resource}?", yes=yes)
    with_admin(connection, lambda admin: admin.alter_configs({resource: changes_of(values)}))
    print(f"altered settings of {resource}")
    for key in filter(is_inert, values):
        say(f"note: {key} is accepted for Kafka's tools, and has no effect in Ottla")


def _resource(broker_id: int | None) -> ConfigResource:
    return ConfigResource.all_brokers() if broker_id is None else ConfigResource.broker(broker_id)
