"""``ottla connect wait``: polls a connector for another cluster until applications can move.

Nothing may block the move, and the positions must have stopped changing. For topics, that shows
that the producers have stopped. For groups, it shows that their last commits are translated:
MirrorMaker does not record that, but takes a known time for it. A cluster that does not
respond, as during an election, blocks the move like anything else, until the timeout.
"""

import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from ottla.cli.connect.run import explained, without_secrets
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.model.wording import named
from ottla.tools.connect import mirror
from ottla.tools.connect.errors import ClusterUnavailableError
from ottla.tools.connect.positions import blockers_of_groups, blockers_of_producers
from ottla.tools.connect.tasks import RUNNING
from ottla.tools.connect.worker_client import WorkerClient

_LOOK_EVERY_S: Final = 1.0

_Look = tuple[object, list[str]]
"""The positions, and what blocks the move."""


def await_copy(
    url: str,
    name: str,
    *,
    topics: Sequence[str],
    groups: Sequence[str],
    timeout_s: float,
    pause: Callable[[float], None] = time.sleep,
    now_s: Callable[[], float] = time.monotonic,
) -> None:
    """Return when the connector's topics or groups, or those named, can move."""
    client = WorkerClient(url)
    deadline_s = now_s() + timeout_s
    config: Mapping[str, str] = {}
    before: _Look = (None, [])
    with explained():
        while True:
            try:
                config = config or _config(client, name, groups)
                look = (
                    _groups(client, name, topics, groups)
                    if mirror.copies_groups(config)
                    else _topics(client, name, topics)
                )
            except ClusterUnavailableError as error:
                look = None, [without_secrets(str(error))]
            of_groups = mirror.copies_groups(config)
            quiet_s = mirror.translation_delay_s(config) if of_groups else _LOOK_EVERY_S
            if look != before:
                changed_s = now_s()
            if not (blockers := look[1]) and now_s() - changed_s >= quiet_s:
                break
            if now_s() >= deadline_s:
                why = "; ".join(blockers) or f"its offsets changed in the last {quiet_s:g} s"
                raise CommandError(f"{name} is not ready after {timeout_s:g} s: {why}")
            if blockers and blockers[:1] != before[1][:1]:
                say(f"waiting: {blockers[0]}")
            before = look
            pause(_LOOK_EVERY_S)
    what = "offsets are translated; start the consumers" if of_groups else "copy is complete"
    print(f"{name}: the {what}")


def _config(client: WorkerClient, name: str, groups: Sequence[str]) -> Mapping[str, str]:
    config = client.config(name)
    if not mirror.copies_groups(config) and (groups or not mirror.copies_records(config)):
        raise CommandError(
            f"connector {name} does not copy the {'groups' if groups else 'topics'} of another "
            "cluster; specify one that does"
        )
    return config


def _topics(client: WorkerClient, name: str, topics: Sequence[str]) -> _Look:
    found = [each for each in client.partitions(name) if not topics or each.topic in topics]
    _require(name, "topic", topics, [each.topic for each in found])
    return set(found), list(blockers_of_producers(found))


def _groups(client: WorkerClient, name: str, topics: Sequence[str], groups: Sequence[str]) -> _Look:
    found = [
        each
        for each in client.commits(name)
        if (not topics or each.topic in topics) and (not groups or each.group in groups)
    ]
    _require(name, "group with offsets", groups, [each.group for each in found])
    status = client.status(name)
    is_running = status.state == RUNNING and status.tasks
    idle = [] if is_running else [f"connector {name} has no running task"]
    return set(found), [*idle, *blockers_of_groups(found)]


def _require(name: str, kind: str, wanted: Sequence[str], found: Sequence[str]) -> None:
    """Fail for a misspelled name, for which nothing would block the move."""
    missing = sorted({*wanted} - {*found})
    if missing or not found:
        called = f" named {named(missing)}" if missing else ""
        raise CommandError(f"connector {name} copies no {kind}{called}; check the names")
