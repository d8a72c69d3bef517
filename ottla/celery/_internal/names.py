"""Maps virtual hosts, queues and priorities to topics, and recognises Celery's own exchanges.

A queue without a virtual host or key prefix has the topic of its own name, if that is valid. Other
parts are joined with ``--``, and what the transport adds follows ``---``. A part that is invalid,
or could be mistaken for several parts, is escaped and gets a hash of the original.
"""

import hashlib
import re
from bisect import bisect
from typing import Final, Literal

from msgspec import Struct

from ottla.client.admin.queue_creation import QUEUE_NAME_CHARACTERS_MAX, RESOLVED_SUFFIX
from ottla.model.topic_names import INTERNAL_TOPICS

Stream = Literal["control", "replies", "events", "results", "broadcast"]
"""A topic for transient messages, which every interested process reads without a group."""

_STEM_CHARACTERS_MAX: Final = 60
"""Three escaped parts and a suffix fit into a queue's name."""

_VALID: Final = re.compile(r"[A-Za-z0-9._-]+")
_QUEUE_PART: Final = re.compile(r"[A-Za-z0-9._]+(-[A-Za-z0-9._]+)*")
_HOST_PART: Final = re.compile(r"[A-Za-z0-9]+([.-][A-Za-z0-9]+)*")
"""Without ``_``, because the topics of ``a.b`` and ``a_b`` cannot both exist."""
_OWN_SUFFIX: Final = re.compile(r".*---(p\d|control|replies|events|results|broadcast|bindings)")
_GENERATED: Final = re.compile(r"(amq\.gen-)?[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_MAILBOX_REPLIES: Final = re.compile(r"(.+\.)?reply\..+\.pidbox")


class Layout(Struct, frozen=True):
    """Where an application's messages are stored, and in which order they are taken."""

    prefix: str = ""
    steps: tuple[int, ...] = (0, 3, 6, 9)
    """The priorities that have a queue of their own. The lowest is served first."""
    order: Literal["round_robin", "priority", "sorted"] = "round_robin"

    def step_of(self, priority: int) -> int:
        """Return the step that a priority is rounded down to."""
        return self.steps[max(0, bisect(self.steps, priority) - 1)]

    def topics(self, queue: str, step: int = 0) -> list[str]:
        """Return the names that a queue's topic can have, the preferred one first.

        ``a.b`` and ``a_b`` are both valid, but collide. The later one gets its escaped name.
        """
        suffix = f"---p{step}" if step else ""
        plain, escaped = (f"{self.prefix}{part}{suffix}" for part in (queue, _escaped(queue)))
        is_valid = (
            (_QUEUE_PART if self.prefix else _VALID).fullmatch(queue)
            and len(plain) <= QUEUE_NAME_CHARACTERS_MAX
            and plain not in {".", "..", *INTERNAL_TOPICS}
            and not plain.endswith(RESOLVED_SUFFIX)
            and not _OWN_SUFFIX.fullmatch(queue)
        )
        if not is_valid:
            return [escaped]
        return [plain, escaped] if "." in queue or "_" in queue else [plain]

    def shared_topic(self, purpose: Stream | Literal["bindings", "states"]) -> str:
        """Return the name of a topic that all queues of the virtual host share."""
        return f"{self.prefix}celery---{purpose}"


def prefix_of(virtual_host: str, key_prefix: str) -> str:
    """Return the start of all topic names. Redis's default database, 0, is the default host."""
    host = virtual_host.removeprefix("/")
    parts = []
    if host not in {"", "0"}:
        is_valid = _HOST_PART.fullmatch(host) and len(host) <= _STEM_CHARACTERS_MAX
        parts.append(host if is_valid else _escaped(host))
    if key_prefix:
        parts.append(_escaped(key_prefix, kind="prefix"))
    return "".join(f"{part}--" for part in parts)


def is_generated(queue: str) -> bool:
    """Return whether a queue is named like those of ``rpc://``: with a UUID."""
    return _GENERATED.fullmatch(queue) is not None


def is_for_mailbox_replies(name: str) -> bool:
    """Return whether an exchange or a queue carries the replies to remote control commands."""
    return _MAILBOX_REPLIES.fullmatch(name) is not None


def _escaped(text: str, kind: str = "name") -> str:
    words = re.findall(r"[A-Za-z0-9]+", text)
    stem = ".".join(words)[:_STEM_CHARACTERS_MAX] or "x"
    digest = hashlib.sha256(f"{kind}:{text}".encode(errors="surrogatepass")).hexdigest()
    return f"{stem}-{digest[:12]}"
