"""Implements ``ottla erase``: counts the records, asks, and starts the erasure."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import click

from ottla.cli.admin_call import with_admin
from ottla.cli.arguments import AtTime
from ottla.cli.confirmation import confirm
from ottla.cli.connection import Connection
from ottla.cli.erase.field_search import FieldSearch
from ottla.cli.erase.key_file import GivenKey
from ottla.cli.erase.key_search import KeySearch
from ottla.cli.erase.preview import Matches, find_matches, find_readers
from ottla.cli.erase.restored_copies import warn_of_restored_copies
from ottla.cli.erase.status import locations_of, print_reports, reports_of, watch
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, say
from ottla.cli.schema_registry import open_registry
from ottla.cli.status_line import Progress
from ottla.client.admin.admin import Admin
from ottla.client.admin.erasures import new_erasure_id, start_erasure
from ottla.client.admin.protection import check_not_protected
from ottla.client.admin.session import session_of
from ottla.client.schemas.decoder import RecordDecoder
from ottla.model.erasure_requests import (
    ErasureRequest,
    ErasureStatus,
    HolderKind,
    OffsetRange,
    TopicSelection,
)
from ottla.model.errors import (
    MetadataError,
    OttlaError,
    ResourceNotFoundError,
    TopicAuthorizationError,
)
from ottla.model.replacing import replace
from ottla.model.wording import counted, named

WAIT_MS: Final = 60_000
"""How long the command waits for the replicas. The erasure continues without it."""

_QUICK: Final = (HolderKind.REPLICA, HolderKind.JOURNAL, HolderKind.KEPT_DIRECTORY)
"""The command does not wait for the other places, which may take minutes, or be stopped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Selection:
    """Which records the user has selected."""

    topics: Sequence[str]
    """Those to which the keys apply, or a range alone."""
    fields: Sequence[TopicSelection]
    keys: Sequence[GivenKey]
    is_exact: bool
    schema_registry: str | None
    offsets: Sequence[OffsetRange]
    since: AtTime | None
    until: AtTime | None
    """Inclusive, as for ``ottla consume``."""
    erasure_id: str | None


class Plan(NamedTuple):
    """The request, and what it would erase."""

    request: ErasureRequest
    matches: Matches | None
    """``None`` if the user may not read the topics."""

    def summary(self) -> str:
        """Return ``3 records (1 of web, 2 of orders)``."""
        topics, matches = self.request.topic_names, self.matches
        if matches is None:
            return f"the matching records of {', '.join(topics)}"
        listed = ", ".join(f"{matches.records[name]:,} of {name}" for name in topics)
        return f"{counted(matches.records.total(), 'record')} ({listed})"


def preview(connection: Connection, selection: Selection, *, as_json: bool) -> None:
    """Print how many records match in each topic."""
    request, matches = with_admin(connection, lambda admin: _plan(admin, connection, selection))
    if matches is None:
        raise CommandError("counting the records needs the permission to read the topics")
    counts = {name: matches.records[name] for name in request.topic_names}
    if as_json:
        print_json({"records": counts, "readers": request.readers})
    else:
        print_table(("topic", "matching records"), list(counts.items()))


def erase(
    connection: Connection,
    selection: Selection,
    *,
    backups: Sequence[str],
    yes: bool,
    as_json: bool,
) -> None:
    """Show what matches, ask, start the erasure, and report how far it has come."""
    if backups:  # If one of them does not take erasures, nothing is erased.
        with_admin(connection, lambda admin: locations_of(admin, backups))
    plan = with_admin(connection, lambda admin: _plan(admin, connection, selection))
    erasure_id = plan.request.erasure_id
    say(f"found {plan.summary()}" if plan.matches else "the records were not counted")
    if plan.request.records == 0:
        say("an erasure would still apply to derived records, loaders' rows and restored backups")
    confirm(f"Permanently erase {plan.summary()}?", yes=yes)
    how_to_check = f"to see its state, run `ottla erase status {erasure_id}`"

    async def start(admin: Admin) -> None:
        try:
            await start_erasure(admin, plan.request)
        except OttlaError as error:
            if error.retriable and not isinstance(error, MetadataError):
                say(f"erasure {erasure_id} may have been started; {how_to_check}")
            raise
        say(f"started erasure {erasure_id}")
        locations = await locations_of(admin, backups)
        statuses = await watch(admin, [erasure_id], WAIT_MS, _is_past_replicas, locations)
        print_reports(await reports_of(admin, statuses, locations), as_json=as_json)
        if not statuses[0].is_done:
            say(f"the erasure continues; {how_to_check}")

    try:
        with_admin(connection, start)
    except click.exceptions.Exit:
        say(f"an erasure that has been started continues; {how_to_check}")
        raise


def forget(connection: Connection, name: str, *, yes: bool) -> None:
    """Ask, and remove a copy outside the brokers from those that erasures wait for."""
    confirm(f"Has all data of {name} been deleted, so that erasures need not wait?", yes=yes)
    with_admin(connection, lambda admin: admin.forget_copy(name))
    say(f"erasures no longer wait for {name}")


def _is_past_replicas(status: ErasureStatus) -> bool:
    return all(holder.kind not in _QUICK for holder in status.holders)


async def _plan(admin: Admin, connection: Connection, selection: Selection) -> Plan:
    request = _checked(await _request(admin, selection))
    topics = await admin.describe_topics(request.topic_names)
    for name in request.topic_names:
        await check_not_protected(admin, name, "erased from")
    if selection.erasure_id is not None:
        await _check_id_is_new(admin, selection.erasure_id)
    request = replace(request, topic_ids=tuple(topic.topic_id for topic in topics))
    await warn_of_restored_copies(admin, request.topic_names)
    search = _search(connection, selection) if request.keys else None
    field_searches = _field_searches(connection, request)
    searches = dict.fromkeys(request.topics, search) | field_searches
    try:
        with Progress("searched") as progress:
            matches = await find_matches(admin, request, topics, searches, progress)
    except TopicAuthorizationError as error:
        if search is not None and not selection.is_exact:
            raise CommandError(
                f"the topics cannot be searched for the stored forms of the keys: {error}. If the "
                "records have exactly these keys, specify --exact"
            ) from None
        return Plan(request, None)
    for each in field_searches.values():
        for warning in each.warnings():
            say(f"warning: {warning}")
    if search is not None:
        search.check_is_unambiguous()
        for note in search.notes():
            say(f"note: {note}")
        for warning in search.warnings():
            say(f"warning: {warning}")
        request = replace(request, keys=tuple(search.stored.union(request.keys or ())))
        request.check()
    readers = await _readers(admin, matches)
    return Plan(replace(request, records=matches.records.total(), readers=readers), matches)


async def _request(admin: Admin, selection: Selection) -> ErasureRequest:
    now_ms = await session_of(admin).metadata.brokers_time_ms()

    def time_ms(time: AtTime) -> int:
        return time.timestamp_ms if time.ago_ms is None else max(0, now_ms - time.ago_ms)

    return ErasureRequest(
        erasure_id=new_erasure_id() if selection.erasure_id is None else selection.erasure_id,
        topics=tuple(dict.fromkeys(selection.topics)),
        keys=tuple({each.text for each in selection.keys}) or None,
        selections=tuple(selection.fields),
        offsets=tuple(selection.offsets) or None,
        from_ms=None if selection.since is None else time_ms(selection.since),
        until_ms=None if selection.until is None else time_ms(selection.until) + 1,
    )


def _checked(given: ErasureRequest) -> ErasureRequest:
    given.check()
    request = given.without_internal_keys()
    if internal := [name for name in given.topic_names if name not in request.topic_names]:
        say(f"note: records of {named(internal)} are erased with those that they came from")
    return request


def _search(connection: Connection, selection: Selection) -> KeySearch:
    if selection.is_exact:
        return KeySearch(selection.keys, None)
    registry = open_registry(connection, selection.schema_registry)
    return KeySearch(selection.keys, RecordDecoder(registry))


def _field_searches(connection: Connection, request: ErasureRequest) -> dict[str, FieldSearch]:
    if not request.selections:
        return {}
    # The brokers know only the cluster's own schemas, so --schema-registry does not apply.
    decoder = RecordDecoder(open_registry(connection, None))
    return {
        topic: FieldSearch(topic, [it for it in request.selections if it.topic == topic], decoder)
        for topic in dict.fromkeys(each.topic for each in request.selections)
    }


async def _check_id_is_new(admin: Admin, erasure_id: str) -> None:
    """The brokers would take it for a retry, and keep the records that were written since."""
    try:
        await admin.describe_erasures([erasure_id])
    except ResourceNotFoundError:
        return
    raise CommandError(f"there is already an erasure {erasure_id}; specify another --id")


async def _readers(admin: Admin, matches: Matches) -> tuple[str, ...] | None:
    try:
        return tuple(await find_readers(admin, matches.first_offsets))
    except OttlaError as error:
        say(f"warning: it is unknown which groups have read the records: {error}")
        return None
