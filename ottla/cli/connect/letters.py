"""Implements the ``ottla connect`` commands for the dead letters of a loader."""

import os
import time
from collections.abc import Sequence
from typing import Final

import msgspec

from ottla.cli.confirmation import confirm
from ottla.cli.connect.run import explained
from ottla.cli.failure import CommandError
from ottla.cli.output import cell_of, print_json, print_table, say
from ottla.client.admin.offset_sets import OffsetSet
from ottla.model.wording import counted, duration
from ottla.tools.connect import loaders
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.reports import report
from ottla.tools.connect.secrets import secrets_directory
from ottla.tools.connect.worker_client import WorkerClient

_ALL: Final = ((0, 2**63 - 1),)
_RESENT_WITHIN_S: Final = 60.0
_LOOK_EVERY_S: Final = 0.5


def list_(url: str, name: str, ids: Sequence[str] | None, *, limit: int, as_json: bool) -> None:
    """List dead letters."""
    with explained():
        client = _client_of_loader(url, name)
        letters, total = client.dead_letters(name, _ranges(ids), limit), _loads(client, name)
    if as_json:
        print_json(msgspec.to_builtins(letters))
    elif letters:
        print_table(("id", "age", "cause", "from", "key", "value"), [*map(_row, letters)])
    else:
        say(f"{name} has no {'such ' if ids else ''}dead letters")
    if len(letters) == limit < total.dead_letters:
        say(f"listed {limit:,} of {total.dead_letters:,}; raise --max or specify ids for more")


def resend(url: str, name: str, ids: Sequence[str] | None) -> None:
    """Have the loader try dead letters again, and say what has become of them."""
    with explained():
        client = _client_of_loader(url, name)
        resent = client.resolve_dead_letters(name, "resend", _ranges(ids))
        deadline_s = time.monotonic() + _RESENT_WITHIN_S
        while resent and _loads(client, name).resent:
            if time.monotonic() > deadline_s:
                raise ConnectError(
                    f"{name} is not loading the topics of some letters now; it tries them again "
                    "as soon as it does"
                )
            time.sleep(_LOOK_EVERY_S)
        spans = _ranges(OffsetSet.parse(map(str, resent)).texts())
        left = client.dead_letters(name, spans, len(resent)) if resent else []
    print(f"{name} has loaded {counted(len(resent) - len(left), 'dead letter')}")
    if left:
        raise CommandError(
            f"{counted(len(left), 'dead letter')} failed again, such as {left[0].id}: "
            f"{cell_of(left[0].reason)}; alter the table, or discard them"
        )


def discard(url: str, name: str, ids: Sequence[str] | None, *, yes: bool) -> None:
    """Ask, and discard the dead letters that were counted in the question."""
    with explained():
        client = _client_of_loader(url, name)
        found = client.resolve_dead_letters(name, "find", _ranges(ids))
        if found:
            confirm(f"Discard {counted(len(found), 'dead letter')} of {name}?", yes=yes)
            spans = _ranges(OffsetSet.parse(map(str, found)).texts())
            found = client.resolve_dead_letters(name, "discard", spans)
    print(f"discarded {counted(len(found), 'dead letter')} of {name}")


def _client_of_loader(url: str, name: str) -> WorkerClient:
    client = WorkerClient(url)
    if not loaders.is_loader(client.config(name)):
        raise ConnectError(f"{name} is not a loader, so it has no dead letters; specify a loader")
    return client


def _loads(client: WorkerClient, name: str) -> loaders.Loads:
    loads = report(client, client.status(name), secrets_directory(os.environ)).loads
    if loads is None or loads.error:
        raise ConnectError(f"cannot query the destination of {name}: {loads and loads.error}")
    return loads


def _ranges(ids: Sequence[str] | None) -> Sequence[tuple[int, int]]:
    if ids is None:
        return _ALL
    return [(each.first_offset, each.end_offset - 1) for each in OffsetSet.parse(ids)]


def _row(letter: loaders.DeadLetter) -> tuple[object, ...]:
    key, value = (
        "-" if each is None else each.decode(errors="replace")
        for each in (letter.key, letter.value)
    )
    source = f"{letter.topic}-{letter.partition} at {letter.offset}"
    age = duration(1000 * max(0, int(time.time() - letter.failed_at_ms / 1000)))
    return letter.id, age, *map(cell_of, (letter.reason, source, key, value))
