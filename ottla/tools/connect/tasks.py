"""State of connectors and tasks as a worker reports it, and why one failed, in a sentence."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

FAILED: Final = "FAILED"
RUNNING: Final = "RUNNING"


class TaskId(NamedTuple):
    """A task, or with ``number`` ``None`` the part of a connector that makes tasks."""

    connector: str
    number: int | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Task:
    """How a task is."""

    id: TaskId
    state: str
    """Kafka Connect's word, such as ``RUNNING``."""
    worker: str
    """``host:port`` of the worker that has it."""
    reason: str
    """Why it failed; empty if it did not."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ConnectorStatus:
    """How a connector is."""

    name: str
    kind: str
    """``source`` or ``sink``."""
    connector: Task
    tasks: Sequence[Task]

    @property
    def parts(self) -> Sequence[Task]:
        """The connector itself and its tasks."""
        return (self.connector, *self.tasks)

    @property
    def state(self) -> str:
        """One word for the whole: the worst of its parts."""
        states = [part.state for part in self.parts]
        if FAILED in states:
            return FAILED
        if self.connector.state == RUNNING and not self.tasks:
            return "STARTING"
        return next((state for state in states if state != RUNNING), RUNNING)

    @property
    def reason(self) -> str:
        """Why it failed; empty if it did not."""
        return next((part.reason for part in self.parts if part.reason), "")


def read_status(document: Mapping[str, Any]) -> ConnectorStatus:
    """Return what ``GET /connectors/NAME/status`` says."""
    name = document["name"]
    return ConnectorStatus(
        name=name,
        kind=str(document.get("type", "")).lower(),
        connector=_read_task(TaskId(name, None), document["connector"]),
        tasks=[_read_task(TaskId(name, task["id"]), task) for task in document["tasks"]],
    )


def _read_task(task_id: TaskId, document: Mapping[str, Any]) -> Task:
    return Task(
        id=task_id,
        state=document["state"],
        worker=document["worker_id"],
        reason=reason_of(document.get("trace") or "") if document["state"] == FAILED else "",
    )


def reason_of(trace: str) -> str:
    """Return what a Java stack trace is about: the message of its first cause."""
    heads = [
        line.removeprefix("Caused by: ").strip()
        for line in trace.splitlines()
        if line and not re.match(r"\s+(at |\.\.\. )|\s*Suppressed: ", line)
    ]
    # Messages may have several lines. An exception begins with the name of its class.
    causes: list[list[str]] = []
    for head in heads:
        if re.match(r"(\w+\.)+[A-Z][\w$]*(:|$)", head) or not causes:
            causes.append([head])
        else:
            causes[-1].append(head)
    for cause in reversed(causes):
        _, _, message = " ".join(cause).partition(": ")
        if message:
            return message.strip()
    return causes[-1][0].rpartition(".")[2] if causes else "no reason was given"
