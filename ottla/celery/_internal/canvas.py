"""Finds the tasks in signatures that will never be sent, because an earlier step has failed."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

type Signature = Mapping[str, Any]
"""One of Celery's, or its dictionary."""


class Membership(NamedTuple):
    """The chord that counts a task."""

    group_id: str
    body: Signature


class Unsent(NamedTuple):
    """A task, or a group as a whole."""

    id: str
    signature: Signature
    membership: Membership | None
    """Only of a chord that has begun, and so waits for the task."""


def unsent_in(signatures: Iterable[Signature]) -> Iterator[Unsent]:
    """Yield everything that has an id in the remaining steps of a chain, or in a chord's body."""
    for each in signatures:
        yield from _walk(each, None, is_last=True)


def _walk(
    signature: Signature, membership: Membership | None, *, is_last: bool
) -> Iterator[Unsent]:
    """A chord counts the last tasks of each member, as Celery's ``chord._descend`` does."""
    options, parts = signature.get("options") or {}, signature.get("kwargs") or {}
    if is_last and options.get("chord") and options.get("group_id"):
        membership = Membership(options["group_id"], options["chord"])
    earlier: list[Signature] = []
    last: list[Signature] = []
    match kind := signature.get("subtask_type"):
        case "group":
            last = _listed(parts.get("tasks"))
        case "chain":
            steps = _listed(parts.get("tasks"))
            earlier, last = steps[:-1], steps[-1:]
        case "chord":
            earlier, last = _listed(parts.get("header")), _listed(parts.get("body"))
        case _:
            kind = None
    for each in earlier:
        yield from _walk(each, None, is_last=False)
    for each in last:
        yield from _walk(each, membership, is_last=is_last)
    if options.get("task_id"):
        yield Unsent(str(options["task_id"]), signature, None if kind else membership)


def _listed(given: Any) -> list[Signature]:  # noqa: ANN401 -- one signature or several
    return [given] if isinstance(given, Mapping) else list(given or ())
