"""Implements the ``ottla connect`` commands that call a worker's REST API."""

import json
import os
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Final

import msgspec

from ottla.cli.confirmation import confirm_stakes
from ottla.cli.failure import CommandError
from ottla.cli.output import print_facts, print_json, print_table, say
from ottla.common.config.text import NotTextError, decode_text
from ottla.model.wording import as_size, counted, named
from ottla.tools.connect import loaders, mirror, postgres, secrets
from ottla.tools.connect.errors import ConnectError, UnknownConnectorError, WorkerUnavailableError
from ottla.tools.connect.masks import with_earlier_masks
from ottla.tools.connect.plugin import PACKAGE
from ottla.tools.connect.problems import all_warnings, progress_of, state_of
from ottla.tools.connect.reports import Report, all_reports, report
from ottla.tools.connect.secrets import secrets_directory
from ottla.tools.connect.tasks import FAILED, RUNNING, ConnectorStatus, Task
from ottla.tools.connect.worker_client import WorkerClient

_NAME: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}")
"""What can begin the name of a topic, and be the name of a folder."""

_STARTED_WITHIN_S: Final = 30.0
_LOOK_EVERY_S: Final = 0.25

_IS_RESTARTED: Final = "it restarts automatically, with a backoff from seconds to minutes"


@contextmanager
def explained(known: Sequence[str] = ()) -> Iterator[None]:
    """Turn a :exc:`ConnectError` into a message without secrets, of which ``known`` has more."""
    try:
        yield
    except ConnectError as error:
        raise CommandError(without_secrets(str(error), known)) from error


def without_secrets(text: str, known: Sequence[str] = ()) -> str:
    """Return a worker's message without the stored secrets and the ``known`` ones."""
    return secrets.redact(text, [*known, *secrets.stored_values(secrets_directory(os.environ))])


def config_of(
    name: str,
    source: str,
    *,
    tables: Sequence[str],
    topics: Sequence[str],
    groups: Sequence[str],
    excluded_tables: Sequence[str] = (),
) -> dict[str, str]:
    """Return the settings of a connector that copies the database or cluster at ``source``."""
    with explained():
        if mirror.is_kafka(source):
            if tables or excluded_tables:
                option = "--table" if tables else "--exclude-table"
                raise CommandError(
                    f"{option} applies to a database; for a cluster, use --topic and --group"
                )
            return mirror.connector_config(source, topics=topics, groups=groups)
        if not postgres.is_postgres(source):
            raise CommandError(
                "--from must be postgres://USER@HOST/DATABASE or kafka://HOST:PORT; for other "
                "sources, describe the connector in a file: --config FILE"
            )
        if topics or groups:
            raise CommandError(
                "--topic and --group apply to a cluster; for a database, use --table"
            )
        return postgres.connector_config(name, source, tables, os.environ, excluded_tables)


def read_config(content: bytes) -> dict[str, str]:
    """Return the settings in a file: JSON, with or without a name around them, or properties."""
    try:
        text = decode_text(content)
    except NotTextError as error:
        raise CommandError(f"the --config file {error}") from None
    if text.lstrip().startswith("{"):
        try:
            document = json.loads(text)
        except ValueError as error:
            raise CommandError(f"the --config file is not valid JSON: {error}") from error
        document = document.get("config", document)
        if not isinstance(document, dict):
            raise CommandError("'config' in the --config file is not a JSON object")
        return {
            key: value if isinstance(value, str) else json.dumps(value)
            for key, value in document.items()
            if key != "name"
        }
    lines = [line.strip() for line in text.splitlines()]
    for number, line in enumerate(lines, 1):
        if line and line[0] not in "#!" and "=" not in line:  # not shown: it may be a secret
            raise CommandError(f"line {number} of the --config file has no '='; use KEY=VALUE")
    pairs = [line.partition("=") for line in lines if line and line[0] not in "#!"]
    return {key.strip(): value.strip() for key, _, value in pairs if key.strip() != "name"}


def add(
    url: str,
    name: str,
    config: Mapping[str, str],
    *,
    replace: bool,
    since_promotion: bool = False,
    append: bool = False,
    unmasked: Sequence[str] = (),
) -> None:
    """Make a connector, and say whether it runs."""
    if not _NAME.fullmatch(name):
        raise CommandError(
            f"{name!r} is not a valid connector name; use up to 100 letters, digits, '_', '.' "
            "and '-'"
        )
    client = WorkerClient(url)
    folder = secrets_directory(os.environ)
    with explained():
        postgres.wal_warning_bytes(config)  # the worker does not check this setting
        refuse_remote_secrets(client, secrets.values_in(config))
        declared = client.password_keys(config.get("connector.class", ""))
    known = secrets.values_in(config, declared)
    with explained(known):
        refuse_remote_secrets(client, known)
        before = _status_if_any(client, name)
        if before is not None and not replace:
            raise ConnectError(
                f"connector {name} already exists; add --replace to reconfigure it, or remove it "
                f"with 'ottla connect remove {name}'"
            )
        earlier = {} if before is None else client.config(name)
        if before is not None:
            postgres.check_same_keys(earlier, config)
        config, kept_masks = with_earlier_masks(earlier, config, unmasked)
        put_away = secrets.put_away(name, config, folder, declared)
        try:
            check_database(client, name, put_away)
            if not (since_promotion or append):
                _check_targets(client, name, put_away, is_new=before is None)
            _submit(client, name, put_away, before, since_promotion=since_promotion)
        except WorkerUnavailableError:
            raise  # the worker may have taken the new settings, so both sets of secrets stay
        except ConnectError:
            secrets.take_back(name, config, put_away, folder)
            raise
        status = _wait(client, name, lambda now: now.state in {RUNNING, FAILED, _resting(before)})
        secrets.keep_only(name, put_away, folder)
        added = report(client, status, folder)
    if status.state == FAILED:
        raise CommandError(f"{name} was added, but failed: {added.status.reason}; {_IS_RESTARTED}")
    prefix = config.get("topic.prefix")
    topics = f"; its topics begin with '{prefix}.'" if prefix else ""
    print(f"{name} is {status.state.lower()}{topics}")
    if kept_masks:
        say(f"it keeps its masks for {named(kept_masks)}; to remove one, name it with --unmask")
    for warning in added.warnings:
        say(f"warning: {warning}")


def refuse_remote_secrets(client: WorkerClient, values: Sequence[str]) -> None:
    """Raise :exc:`ConnectError` if there are secrets, and the worker is on another machine."""
    if values and not client.is_here:
        raise ConnectError(
            f"the worker at {client.url} is on another machine, where anyone who reaches its API "
            "could read the password; run this command on that machine"
        )


def check_database(client: WorkerClient, name: str, config: Mapping[str, str]) -> None:
    """Raise :exc:`ConnectError` if the worker finds problems with a source or a destination."""
    if postgres.reads_postgres(config) and (problems := client.check_database(name, config)):
        raise ConnectError(f"{'; '.join(problems)}; nothing was changed")
    if loaders.is_loader(config) and (problems := client.check_loader(name, config)):
        raise ConnectError(f"{'; '.join(problems)}; nothing was changed")


def _check_targets(
    client: WorkerClient, name: str, config: Mapping[str, str], *, is_new: bool
) -> None:
    """Refuse to copy a topic's whole history after the records that its target already has."""
    if not mirror.copies_records(config):
        return
    if not is_new and client.config(name).get("topics") == config.get("topics"):
        return
    occupied = client.occupied_targets(name, config)
    if not is_new:
        occupied -= {each["partition"].get("topic") for each in client.offsets(name)}
    if occupied:
        raise ConnectError(
            f"nothing was changed: the worker's cluster already has records in "
            f"{named(sorted(occupied))}, and the whole history would be appended to them; add "
            "--since-promotion to return promoted topics, or --append to merge both"
        )


def _submit(
    client: WorkerClient,
    name: str,
    config: Mapping[str, str],
    before: ConnectorStatus | None,
    *,
    since_promotion: bool,
) -> None:
    """Create or change a connector; afterwards its status is that of the new settings."""
    try:
        if since_promotion:
            _create_since_promotion(client, name, config)
            return
        if before is None:
            client.create(name, config)
            return
        # A task keeps its status until its successor reports, and does not get one at all if
        # the settings are the same.
        _stop(client, name)
        try:
            if loaders.is_loader(config):  # they only show its progress in the former destination
                client.forget_offsets(name)
            client.configure(name, config)
            time.sleep(_LOOK_EVERY_S)  # or the worker logs that the next request overtook this one
        finally:
            if _resting(before) == "PAUSED":
                client.pause_connector(name)
            elif _resting(before) is None:
                client.resume(name)
    except ConnectError as error:
        if f"name matches {PACKAGE}." not in str(error):
            raise
        raise ConnectError(
            f"the worker at {client.url} lacks Ottla's plugin, which checks the source; start the "
            "worker with this version's 'ottla connect up'"
        ) from error


def _create_since_promotion(client: WorkerClient, name: str, config: Mapping[str, str]) -> None:
    """Create a connector that starts where the topics of the worker's cluster end."""
    offsets = mirror.offsets_at(client.prepare_return(name, config), config)
    client.create_stopped(name, config)
    try:
        _wait(client, name, lambda status: status.state == "STOPPED")
        if offsets:
            client.set_offsets(name, offsets)
    except BaseException:
        client.delete(name)  # If somebody resumed it, it would copy the whole history.
        raise
    client.resume(name)


def _resting(status: ConnectorStatus | None) -> str | None:
    """Return the state of a connector that the user has paused or stopped."""
    state = None if status is None else status.connector.state
    return state if state in {"PAUSED", "STOPPED"} else None


def list_(url: str, *, as_json: bool) -> None:
    """List connectors."""
    with explained():
        reports = all_reports(WorkerClient(url), secrets_directory(os.environ))
    if as_json:
        print_json([_as_document(each) for each in reports])
        return
    columns = ["connector", "kind", "state", "tasks", "why"]
    if any(map(progress_of, reports)):
        columns.append("snapshot")
    print_table(columns, [_row(each)[: len(columns)] for each in reports])


def _row(found: Report) -> tuple[object, ...]:
    status = found.status
    warnings = (f"warning: {each}" for each in all_warnings(found))
    why = "; ".join(filter(None, (status.reason, *warnings)))
    state = state_of(found).lower()
    return status.name, status.kind, state, len(status.tasks), why, progress_of(found)


def describe(url: str, name: str, *, as_json: bool) -> None:
    """Describe a connector."""
    with explained():
        client = WorkerClient(url)
        found = report(client, client.status(name), secrets_directory(os.environ))
    if as_json:
        print_json({**_as_document(found), "config": found.config})
        return
    status = found.status
    facts: dict[str, object] = {"connector": name, "state": state_of(found).lower()}
    if status.state == FAILED:
        facts["why"] = f"{status.reason}; {_IS_RESTARTED}"
    if progress := progress_of(found):
        facts["snapshot"] = progress
    if found.slot is not None and found.slot.retained_bytes is not None:
        facts["retained WAL"] = as_size(found.slot.retained_bytes)
    for number, warning in enumerate(all_warnings(found), 1):
        facts[f"warning {number}"] = warning
    for task in status.tasks:
        facts[f"task {task.id.number}"] = f"{task.state.lower()} at {task.worker}"
    settings = {key: value for key, value in sorted(found.config.items()) if key != "name"}
    print_facts({**facts, **settings})


def pause(url: str, name: str) -> None:
    """Pause a connector."""
    with explained():
        client = WorkerClient(url)
        client.status(name)  # Kafka Connect takes any name
        client.pause_connector(name)
    print(f"{name} is paused; resume it with 'ottla connect resume {name}'")


def resume(url: str, name: str) -> None:
    """Resume a connector."""
    with explained():
        client = WorkerClient(url)
        was_running = client.status(name).state == RUNNING
        client.resume(name)
        is_loader = was_running and loaders.is_loader(client.config(name))
        topics = client.resume_tables(name) if is_loader else []
    set_aside = f", and sets aside the records of {named(topics)} that fail" if topics else ""
    print(f"{name} is resumed{set_aside}")


def restart(url: str, name: str) -> None:
    """Restart a connector with its tasks."""
    with explained():
        WorkerClient(url).restart_all(name)
    print(f"{name} is restarted")


def remove(url: str, name: str, *, keep_slot: bool, yes: bool) -> None:
    """Remove a connector with all that would be in the way of another one of its name."""
    client = WorkerClient(url)
    with explained():
        config = client.config(name)
        if not keep_slot:
            confirm_stakes(_stakes_of_removing(client, name, config), f"Remove {name}?", yes=yes)
        _stop(client, name)
        left: list[str] = []
        if not keep_slot:
            if postgres.reads_postgres(config):
                left = _clean_database(client, name, config)
            client.forget_offsets(name)
        client.delete(name)
        # Its status outlives it for a moment, in which it could not be added again.
        deadline_s = time.monotonic() + _STARTED_WITHIN_S
        while _status_if_any(client, name) is not None and time.monotonic() < deadline_s:
            time.sleep(_LOOK_EVERY_S)
    folder = secrets_directory(os.environ)
    known = [*secrets.values_in(config), *secrets.stored_values(folder)]
    if client.is_here:
        secrets.remove(name, folder)
    print(f"{name} is removed; its {'tables' if loaders.is_loader(config) else 'topics'} remain")
    for sentence in left:
        say(secrets.redact(sentence, known))


def _stakes_of_removing(client: WorkerClient, name: str, config: Mapping[str, str]) -> list[str]:
    if postgres.reads_postgres(config):
        lost = "so the changes that it has not read yet are lost; --keep-slot keeps them"
        return [f"this drops the replication slot of {name}, {lost}"]
    if loaders.is_loader(config):  # its offsets stay in the destination
        return []
    if not (count := len(client.offsets(name))):
        return []
    return [f"{name} forgets {counted(count, 'offset')}, so it would start over if added again"]


def _clean_database(client: WorkerClient, name: str, config: Mapping[str, str]) -> list[str]:
    """Drop the slot and the publication of a stopped connector; return what is left to do."""
    failure = ""
    try:
        if (left := client.drop_publication(name)) is not None:
            return left
        # A worker without Ottla's plugin: Debezium's task can drop the slot, but only if it runs.
        client.configure(name, {**config, "slot.drop.on.stop": "true"})
        client.resume(name)
        _wait(client, name, lambda status: status.state in {RUNNING, FAILED})
        _stop(client, name)
    except WorkerUnavailableError:
        raise
    except ConnectError as error:
        failure = f"cannot clean up the database ({error}); "
    slot = config.get("slot.name", "debezium")
    publication = config.get("publication.name", "dbz_publication")
    statements = (
        "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "  # noqa: S608 -- only shown
        f"WHERE slot_name = '{slot}'; DROP PUBLICATION IF EXISTS {publication};"
    )
    return [f"{failure}its publication and replication slot may still exist; run: {statements}"]


def _status_if_any(client: WorkerClient, name: str) -> ConnectorStatus | None:
    with suppress(UnknownConnectorError):
        return client.status(name)
    return None


def _stop(client: WorkerClient, name: str) -> None:
    client.stop(name)
    _wait(client, name, lambda status: not status.tasks and status.state == "STOPPED")


def _wait(
    client: WorkerClient, name: str, is_so: Callable[[ConnectorStatus], bool]
) -> ConnectorStatus:
    """Return how a connector is when that is so, or after some time."""
    deadline_s = time.monotonic() + _STARTED_WITHIN_S
    while True:
        try:
            status = client.status(name)
        except UnknownConnectorError:
            # A new one has no status until a worker has it.
            if time.monotonic() > deadline_s:
                raise
        else:
            if is_so(status) or time.monotonic() > deadline_s:
                return status
        time.sleep(_LOOK_EVERY_S)


def _as_document(found: Report) -> dict[str, object]:
    status = found.status
    return {
        "name": status.name,
        "kind": status.kind,
        "state": state_of(found),
        "reason": status.reason,
        "warnings": all_warnings(found),
        "snapshot": msgspec.to_builtins(found.snapshot),
        "slot": msgspec.to_builtins(found.slot),
        "stopped": found.loads.stopped if found.loads else {},
        "copying": found.loads.copying if found.loads else [],
        "dead_letters": found.loads.dead_letters if found.loads else 0,
        "tasks": [_task_document(task) for task in status.tasks],
    }


def _task_document(task: Task) -> dict[str, object]:
    return {
        "id": task.id.number,
        "state": task.state,
        "worker": task.worker,
        "reason": task.reason,
    }
