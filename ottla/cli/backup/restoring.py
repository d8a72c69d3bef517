"""Implements ``ottla restore``."""

import asyncio
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from msgspec import Struct

from ottla.cli.admin_call import with_admin
from ottla.cli.backup.run import private_files
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.server.archive import checked_location, store_location
from ottla.cli.server.local_voters import voters_of
from ottla.cli.status_line import Progress
from ottla.client.admin.admin import Admin
from ottla.common.runtime.memory import keep_freed_memory
from ottla.common.runtime.open_files import OpenFiles
from ottla.common.runtime.posix import PosixFileSystem, open_files_limit
from ottla.common.runtime.system_clock import SystemClock
from ottla.controller.registration import BROKER_ID_MAX
from ottla.model.erasures import Erasure
from ottla.model.errors import (
    ClusterAuthorizationError,
    PolicyViolationError,
    UnsupportedVersionError,
)
from ottla.model.ids import BrokerId
from ottla.model.image import ClusterImage
from ottla.model.wording import as_size, as_time, counted, named, plural
from ottla.storage.directory.quorum_voters import as_text
from ottla.tools.backup.archive_selection import ArchiveSelection
from ottla.tools.backup.archive_source import archive_directories, archived_erasures, find_archive
from ottla.tools.backup.erasures import current_image
from ottla.tools.backup.location import Location
from ottla.tools.backup.metadata import Layout, lowered_settings
from ottla.tools.backup.restore_archive import ArchiveWriter, archived_topics
from ottla.tools.backup.restore_cluster import restore_cluster
from ottla.tools.backup.restore_deleted import Replaced, restore_deleted
from ottla.tools.backup.restore_erasures import Decisions
from ottla.tools.backup.restore_groups import offsets_in
from ottla.tools.backup.restore_topic import restore_topic
from ottla.tools.backup.selection import Selection
from ottla.tools.backup.store import BackupStore, open_backups


class Target(Struct, frozen=True, kw_only=True):
    """The options that say where a whole cluster is restored."""

    data: Path | None
    log_dir: Path | None
    node_id: int | None
    broker_ids: Sequence[int]
    voter_ids: Sequence[int]
    archive: str | None = None


def select(
    directory: str,
    number: int | None,
    topic: str | None,
    *,
    until_ms: int | None,
    configs: Mapping[str, str],
    cluster: str | None = None,
    names: Mapping[str, str] | None = None,
) -> Selection:
    """Choose the backup or the archive to restore."""
    keep_freed_memory()  # otherwise every chunk begins with page faults
    store = open_backups(directory, read_only=True)
    if cluster is None and not names and not archive_directories(store):
        return Selection(store, number=number, topic=topic, until_ms=until_ms, configs=configs)
    source = find_archive(store, cluster or "")
    if number is not None:
        raise CommandError(f"{store.location} is an archive, which has no backups; remove --backup")
    with Progress("found") as progress:
        return ArchiveSelection(
            source,
            names=names,
            topic=topic,
            until_ms=until_ms,
            configs=configs,
            advance=progress.advance,
        )


def handle_damage(selection: Selection, *, skip: bool) -> None:
    """Find the damaged files, which the restore then leaves out; or fail at known damage."""
    if skip:
        with Progress("verified") as progress:
            selection.skip_damaged(progress.advance)
    else:
        selection.check_complete()


def decide_erasures(selection: Selection, applied: Sequence[str], skipped: Sequence[str]) -> None:
    """Pass on what the user has decided about erasures whose meaning is in doubt."""
    if both := set(applied).intersection(skipped):
        raise CommandError(f"erasure {min(both)} is both applied and skipped; remove one option")
    selection.decide_erasures(Decisions(frozenset(applied), frozenset(skipped)))


def topic(
    connection: Connection,
    selection: Selection,
    name: str,
    *,
    replaces: bool,
    with_offsets: bool | None,
    yes: bool,
) -> None:
    """Restore one topic as ``name``; by default with its offsets, if it keeps its name."""
    if (replaces or with_offsets) and isinstance(selection, ArchiveSelection):
        raise CommandError(
            f"{selection.store.location} is an archive, which has neither deleted topics nor "
            "groups; restore from a backup, or omit --replace-recreated and --with-offsets"
        )
    if with_offsets is None:
        is_renamed = name != selection.topics[0].name
        with_offsets = not is_renamed and not isinstance(selection, ArchiveSelection)
    offsets = offsets_in(selection) if with_offsets else {}
    _confirm(selection, SystemClock().wall_ms(), yes=yes)

    async def restore(admin: Admin) -> Replaced:
        advance = progress.advance
        await add_erasures(admin, selection)
        if replaces:
            warning = f"Producers of {name} wait for this restore; repeat it if it fails."
            return await restore_deleted(
                admin, selection, advance=advance, offsets=offsets, on_pause=partial(say, warning)
            )
        kept = await restore_topic(admin, selection, name, advance=advance, offsets=offsets)
        return Replaced(kept=kept)

    with Progress("restored") as progress:
        result = with_admin(connection, restore)
    print(f"Restored topic {name} from {_described(selection)}: {progress.summary()}.")
    _print_erasures(selection)
    for key, value in result.kept.items():
        print(f"It has {key}={value} as in the source, instead of this cluster's default.")
    if result.appended:
        print(f"Appended {counted(result.appended, 'record')} written since the deletion.")
    if result.left_out:
        count = counted(result.left_out, "record")
        print(f"Did not append {count} without a key, because the topic needs keys.")
    if result.remaining_topic is not None:
        print(f"Topic {result.remaining_topic} keeps all records written since the deletion.")
    if with_offsets:
        print(f"Groups with restored offsets: {named(list(offsets)) if offsets else 'none'}.")
    _print_omissions(selection)


def cluster(selection: Selection, target: Target, *, yes: bool) -> None:
    """Restore the directories of all brokers, or of one."""
    layout, now_ms = _layout(selection.metadata.image, target), SystemClock().wall_ms()
    directories = _directories(layout, target)
    topics = archived_topics(selection)
    unexpiring = [] if target.archive is None else selection.keep_archived(topics, now_ms)
    _confirm(selection, now_ms, yes=yes)
    location = None if target.archive is None else checked_location(target.archive)
    archive = None
    if topics and location is not None:
        store = open_backups(location)
        selection.add_erasures(archived_erasures(store, selection.manifest.cluster_id))
        archive = ArchiveWriter(selection, store.objects, store.calls)
    elif topics:
        size_bytes = sum(chunk.file.size_bytes for topic in topics for chunk in topic.chunks())
        say(
            f"All {as_size(size_bytes)} of {named([topic.name for topic in topics])} go to the "
            "disk of each replica; --archive would restore the old records into an archive."
        )
    file_system = OpenFiles(PosixFileSystem(), descriptors_max=max(1, open_files_limit() // 2))
    with private_files(), Progress("restored") as progress:
        cluster_id = restore_cluster(
            selection,
            layout,
            directories,
            file_system=file_system,
            now_ms=now_ms,
            advance=progress.advance,
            archive=archive,
        )
    if location is not None and target.data is not None:
        store_location(target.data, location)
    print(f"Restored {as_text(directories)} from {_described(selection)}: {progress.summary()}.")
    print(f"The new cluster has the id {cluster_id}; its voters are {as_text(layout.voters)}.")
    _print_erasures(selection)
    _print_unexpiring(unexpiring)
    source_defaults = selection.metadata.image.settings_of_broker(None, {})
    for key, value in lowered_settings(source_defaults, layout).items():
        print(f"It has {key}={value} instead of {source_defaults[key]}, to fit its brokers.")
    if archive is not None:
        print(f"Its brokers need archive.location={location}.")
    if isinstance(selection, ArchiveSelection) and source_defaults:
        defaults = ", ".join(f"{key}={value}" for key, value in source_defaults.items())
        print(f"It has the source's settings: {defaults}.")
    _print_omissions(selection)
    _print_how_to_start(selection, layout, target)


async def add_erasures(admin: Admin, selection: Selection) -> None:
    """The running cluster may have erasures that the backups' location does not know yet."""
    cluster_id = (await admin.describe_cluster()).cluster_id
    try:
        erasures: Sequence[Erasure] = (await current_image(admin)).erasures
    except ClusterAuthorizationError:
        erasures = await _erasures_for(admin, selection.store, cluster_id)
    selection.add_erasures(erasures, cluster_id)


async def _erasures_for(admin: Admin, store: BackupStore, cluster_id: str) -> Sequence[Erasure]:
    if (location := await asyncio.to_thread(Location.found_in, store)) is not None:
        with suppress(ClusterAuthorizationError, PolicyViolationError, UnsupportedVersionError):
            return await location.erasures_of(admin, cluster_id)
    raise CommandError(
        "the restore could bring erased records back, because you may not read the cluster's "
        f"erasures, and the cluster does not know the location {store.location}; run it as a user "
        "who may alter the cluster"
    )


def _print_erasures(selection: Selection) -> None:
    if selection.added_erasures and not isinstance(selection, ArchiveSelection):
        erasures = counted(selection.added_erasures, "erasure")
        print(f"Applied {erasures} from after the backup, so their records are not restored.")
    if skipped := sorted(selection.decisions.skipped):
        print(f"Skipped what was in doubt of {plural(len(skipped), 'erasure')} {named(skipped)}.")


def _confirm(selection: Selection, now_ms: int, *, yes: bool) -> None:
    """Confirm what the result would lack."""
    confirm_stakes(list(selection.warnings(now_ms=now_ms)), "Restore nevertheless?", yes=yes)


def _print_unexpiring(names: Sequence[str]) -> None:
    if names:
        print(
            "These topics have retention.ms=-1, because their retention would have deleted "
            f"archived records: {', '.join(names)}. Set it again once those are no longer needed."
        )


def _print_how_to_start(selection: Selection, layout: Layout, target: Target) -> None:
    if selection.had_access_control:
        print("The source had access control, so start the brokers with its security settings.")
        if isinstance(selection, ArchiveSelection):
            print("Keep allow.everyone.if.no.acl.found off until you have added the rules again.")
    count = len(layout.brokers)
    if target.node_id is None and layout.brokers == set(range(count)):
        data = shlex.quote(str(target.data))
        secure = " --secure" if selection.had_access_control else ""
        print(f"Start it with: ottla up --data {data} --brokers {count}{secure}")


def _print_omissions(selection: Selection) -> None:
    if isinstance(selection, ArchiveSelection):
        print("Missing, because an archive does not have them:", *selection.omissions(), sep="\n  ")


def _described(selection: Selection) -> str:
    if isinstance(selection, ArchiveSelection):
        return f"the archive of {named([each.name for each in selection.topics])}"
    manifest, until_ms = selection.manifest, selection.until_ms
    time_ms = manifest.time_ms if until_ms is None else min(until_ms, manifest.time_ms)
    return f"backup {manifest.number}, up to {as_time(time_ms)}"


def _layout(source: ClusterImage, target: Target) -> Layout:
    brokers = frozenset(map(BrokerId, target.broker_ids or source.brokers))
    if invalid := [each for each in brokers if not 0 <= each <= BROKER_ID_MAX]:
        raise CommandError(f"--broker-ids has {invalid[0]}; specify ids from 0 to {BROKER_ID_MAX}")
    voters = frozenset(map(BrokerId, target.voter_ids or source.voters))
    can_found = bool(voters) and voters <= brokers and len(voters_of(len(voters))) == len(voters)
    if target.voter_ids and not can_found:
        raise CommandError(
            f"--voter-ids names {as_text(voters)}; specify one, three or five of {as_text(brokers)}"
        )
    if not target.voter_ids and not (can_found and brokers == source.brokers.keys()):
        voters = frozenset(sorted(brokers)[: len(voters_of(len(brokers)))])
    return Layout(brokers, voters)


def _directories(layout: Layout, target: Target) -> dict[BrokerId, Path]:
    if target.node_id is not None and target.node_id not in layout.brokers:
        raise CommandError(
            f"--node-id is {target.node_id}, but the cluster has {as_text(layout.brokers)}; "
            "specify one of them, or other brokers with --broker-ids"
        )
    return {
        broker_id: target.log_dir or Path(target.data or "") / f"broker-{broker_id}"
        for broker_id in sorted(layout.brokers)
        if target.node_id in (None, broker_id)
    }
