"""``ottla connect verify``: compares a loader's tables with their source, and repairs them."""

import os
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import Final

import msgspec
import psycopg

from ottla.cli.connect import snapshot
from ottla.cli.connect.load import await_loaded, name_beside
from ottla.cli.connect.run import explained
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, print_table, printable, say
from ottla.common.postgresql.changes import reason_of
from ottla.model.wording import counted, named
from ottla.tools.connect import loaders, postgres, secrets
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.reports import report
from ottla.tools.connect.worker_client import WorkerClient
from ottla.tools.loading import destination
from ottla.tools.loading.comparison import SUSPECTS_MAX, Comparison, Outcome
from ottla.tools.loading.ledger import Entry, Ledger

_ROWS_SHOWN: Final = 20
"""For each table."""

_POSITION: Final = """
SELECT (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
  ELSE pg_current_wal_insert_lsn() END - '0/0')::bigint"""
_MESSAGE: Final = "SELECT pg_logical_emit_message(true, 'ottla', '') WHERE NOT pg_is_in_recovery()"
"""An idle database sends nothing else that would show the connector's position."""

_LOOK_EVERY_S: Final = 0.25
_POSITION_TIMEOUT_S: Final = 600.0


class _Result(msgspec.Struct, kw_only=True):
    table: str
    outcome: Outcome | None = None
    problem: str = ""
    """Why it is not compared, or not repaired."""
    masked: Sequence[str] = ()
    repaired: int = 0

    @property
    def is_equal(self) -> bool:
        found = self.outcome
        return found is not None and not (found.differences or found.is_truncated)


def verify(url: str, name: str, tables: Sequence[str], *, repair: bool, as_json: bool) -> None:
    """Print each table's result; raise :exc:`CommandError` unless all are equal."""
    with explained(), ExitStack() as stack:
        pair = _Pair(url, name, stack)
        entries = _selected(pair.entries(), tables)
        results = [pair.result(*each, repair=repair) for each in entries.items()]
        warnings = [] if tables else pair.warnings(entries)
    if as_json:
        print_json({"tables": msgspec.to_builtins(results), "warnings": warnings})
    else:
        _print(results, warnings)
    if unequal := [each.table for each in results if not each.is_equal]:
        can_repair = not repair and any(it.outcome and not it.is_equal for it in results)
        remedy = "; add --repair to copy the rows again" * can_repair
        raise CommandError(f"{named(unequal)} did not pass the comparison{remedy}")
    if warnings:
        raise CommandError("not all tables are copied; the warnings have their remedies")


class _Pair:
    """A loader and its connector, with their databases."""

    def __init__(self, url: str, name: str, stack: ExitStack) -> None:
        self._url, self._client = url, WorkerClient(url)
        config = self._client.config(name)
        if postgres.reads_postgres(config):
            config = self._client.config(name := name_beside(name))
        if not config.get(loaders.CONNECTOR):
            raise ConnectError(
                f"{name} is not a loader of a connector's tables, so it has no source to compare "
                "with; specify one that is"
            )
        self._loader, self._connector = name, config[loaders.CONNECTOR]
        of_source = self._client.config(self._connector)
        self._source = stack.enter_context(_connected(self._connector, of_source))
        self._destination = stack.enter_context(_connected(name, config))

    def entries(self) -> dict[str, Entry]:
        """Return the loader's tables, by their topics."""
        with _explained(f"read the tables of {self._loader}"):
            entries = Ledger(self._destination, self._loader).entries()
        return {topic: each for topic, each in entries.items() if each.shape.is_captured}

    def warnings(self, compared: Mapping[str, Entry]) -> list[str]:
        """Return why other tables are not copied at all."""
        folder = secrets.secrets_directory(os.environ)
        source, loader = (
            report(self._client, self._client.status(each), folder)
            for each in (self._connector, self._loader)
        )
        stopped = loader.loads.stopped.items() if loader.loads else ()
        return [*source.warnings, *(f"topic {t}: {why}" for t, why in stopped if t not in compared)]

    def result(self, topic: str, entry: Entry, *, repair: bool) -> _Result:
        """Compare one table, and perhaps repair it."""
        shape = entry.shape
        result = _Result(table=_name_of(entry), masked=shape.masked)
        if masked := set(shape.masked) & set(shape.key):
            result.problem = f"its key has the masked column {named(sorted(masked))}"
            return result
        try:
            with _explained("compare it"):
                catch_up = partial(self._catch_up, topic)
                comparison, result.outcome = self._compare(topic, catch_up)
                if repair and not result.is_equal:
                    self._check_repairable(topic, result.outcome)
                    count = len(result.outcome.differences)
                    comparison.delete_extra_rows()
                    snapshot.take(self._url, self._connector, [result.table.replace(",", "\\,")])
                    catch_up()
                    _, result.outcome = self._compare(topic, catch_up)
                    result.repaired = max(0, count - len(result.outcome.differences))
        except ConnectError as error:
            result.problem = str(error)
        return result

    def _compare(self, topic: str, catch_up: Callable[[], None]) -> tuple[Comparison, Outcome]:
        if (entry := self.entries().get(topic)) is None or entry.is_copying:
            catch_up()
            entry = self.entries().get(topic)
        if entry is None or entry.table is None:
            raise ConnectError("its copy has been dropped")
        comparison = Comparison(self._source, self._destination, entry.table, entry.shape, catch_up)
        outcome = comparison.run()
        if self.entries().get(topic, Entry()).shape.version != entry.shape.version:
            raise ConnectError("it was altered during the comparison; repeat the command")
        return comparison, outcome

    def _check_repairable(self, topic: str, outcome: Outcome) -> None:
        is_missing = outcome.is_truncated or any(it.kind == "missing" for it in outcome.differences)
        if is_missing and self.entries().get(topic, Entry()).has_erasures:
            raise ConnectError(
                "the missing rows may have been erased, and a repair would bring them back; delete "
                f"erased people in the source, then run 'ottla connect snapshot {self._connector}'"
            )

    def _catch_up(self, topic: str) -> None:
        ((position,),) = self._source.execute(_POSITION)
        self._source.execute(_MESSAGE)
        deadline_s = time.monotonic() + _POSITION_TIMEOUT_S
        while postgres.position_in(self._client.offsets(self._connector)) < position:
            if standstill := snapshot.standstill_of(self._client.status(self._connector)):
                raise ConnectError(standstill)
            if time.monotonic() > deadline_s:
                raise ConnectError(
                    f"connector {self._connector} is more than {_POSITION_TIMEOUT_S:g} s behind; "
                    "retry when it has caught up"
                )
            time.sleep(_LOOK_EVERY_S)
        if topic in await_loaded(self._url, self._loader, topic).copying:
            raise ConnectError("it is being copied again; retry when that has finished")


@contextmanager
def _connected(name: str, config: Mapping[str, str]) -> Iterator[psycopg.Connection]:
    """Use the password that is stored for the worker, or else libpq's own."""
    folder = secrets.secrets_directory(os.environ)
    parameters = loaders.libpq_parameters(secrets.taken_out(name, config, folder))
    with _explained(f"connect to the database of {name} from here"):
        connection = psycopg.connect(
            application_name="ottla-verify", **parameters, **destination.OPTIONS
        )
    with connection:
        yield connection


@contextmanager
def _explained(action: str) -> Iterator[None]:
    try:
        yield
    except psycopg.Error as error:
        raise ConnectError(f"cannot {action}: {reason_of(error)}") from error


def _name_of(entry: Entry) -> str:
    return f"{entry.shape.schema}.{entry.shape.name}"


def _selected(entries: Mapping[str, Entry], tables: Sequence[str]) -> dict[str, Entry]:
    if not entries:
        raise ConnectError("the loader has no tables yet; retry when it has created them")
    by_name = {_name_of(entry): topic for topic, entry in entries.items()}
    names = [each if each in by_name else f"public.{each}" for each in tables] or sorted(by_name)
    if unknown := [each for each in names if each not in by_name]:
        raise ConnectError(f"the loader has no table {unknown[0]}; it has {named(sorted(by_name))}")
    return {by_name[each]: entries[by_name[each]] for each in names}


def _print(results: Sequence[_Result], warnings: Sequence[str]) -> None:
    rows = ((it.table, it.outcome.rows if it.outcome else "-", _summary(it)) for it in results)
    print_table(("table", "rows", "result"), list(rows))
    for result in results:
        differences = result.outcome.differences if result.outcome else []
        for each in differences[:_ROWS_SHOWN]:
            key = ", ".join(f"{name}={value}" for name, value in each.key.items())
            print(printable(f"{each.kind} in {result.table}: {key}"))
        if len(differences) > _ROWS_SHOWN:
            say(f"--json lists more rows of {printable(result.table)}")
    for warning in warnings:
        say(f"warning: {printable(warning)}")


def _summary(result: _Result) -> str:
    if (outcome := result.outcome) is None:
        return f"not compared: {result.problem}"
    count = len(outcome.differences)
    parts = [f"{counted(count, 'difference')}" if count else "equal"]
    if outcome.is_truncated:
        parts = [f"more than {SUSPECTS_MAX:,} differences"]
    if result.repaired:
        parts.append(f"{counted(result.repaired, 'row')} repaired")
    if outcome.undecided:
        parts.append(f"{counted(outcome.undecided, 'row')} changed too often to compare")
    if result.masked:
        parts.append(f"without the masked {named(result.masked)}")
    return "; ".join([*parts, *filter(None, [result.problem])])
