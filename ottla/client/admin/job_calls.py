"""Finds the task's name and arguments in a job's value, for display.

Only JSON is parsed. A body in any other format, such as a pickle, is never decoded: Celery's own
text of the arguments is shown instead. The results are users' text, which a display must escape.
"""

import json
from base64 import b64decode
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from ottla.model.limits import MIB

TEXT_CHARACTERS_MAX: Final = 1_000

PARSED_BYTES_MAX: Final = 2 * MIB
"""Twice the default limit of a record; parsing this much takes some milliseconds."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TaskCall:
    """The call that a job of Celery or Django stands for."""

    name: str
    arguments: str
    """As between the parentheses of a call; shortened to 1,000 characters."""
    task_id: str = ""

    def __str__(self) -> str:
        return f"{self.name}({self.arguments})"


def task_call_of(value: bytes | None) -> TaskCall | None:
    """Return the call in a job's value; ``None`` if it has none, or is too large to parse."""
    if not value or len(value) > PARSED_BYTES_MAX:
        return None
    if b'"task"' not in value and b'"body_encoding"' not in value:
        return None
    try:
        match _unwrapped(json.loads(value)):
            case {"headers": {"task": str(name)} as headers} as message:
                return _call(name, _celery_arguments(message), headers.get("id", ""))
            case {"task": str(name), "args": list(args), "kwargs": dict(kwargs)} as message:
                return _call(name, _arguments(args, kwargs), message.get("id", ""))
    except ValueError, RecursionError:
        pass
    return None


def _unwrapped(message: Any) -> Any:  # noqa: ANN401 -- any JSON
    """With Celery's ``task_protocol=1``, the body has the whole call."""
    match message:
        case {"headers": {"task": _}}:
            return message
        case {"content-type": "application/json", "body": str(body)}:
            return json.loads(b64decode(body))
    return message


def _celery_arguments(message: dict[str, Any]) -> str:
    """Prefer the sender's own text, with which it may hide secrets."""
    headers = message["headers"]
    texts = [headers.get("argsrepr"), headers.get("kwargsrepr")]
    if any(texts):
        return ", ".join(
            text[1:-1].removesuffix(",") if text[0] + text[-1] in ("()", "[]") else text
            for text in map(str, filter(None, texts))
            if text not in ("()", "[]", "{}")
        )
    if message.get("content-type") == "application/json":
        with suppress(ValueError, TypeError, KeyError):
            match json.loads(b64decode(message["body"])):
                case [list(args), dict(kwargs), *_]:
                    return _arguments(args, kwargs)
    return "…"


def _arguments(args: list[object], kwargs: dict[str, object]) -> str:
    return ", ".join([*map(repr, args), *(f"{key}={each!r}" for key, each in kwargs.items())])


def _call(*parts: object) -> TaskCall:
    """JSON can hold lone surrogates, which no terminal or page can."""
    texts = (str(part).encode(errors="backslashreplace").decode() for part in parts)
    limit = TEXT_CHARACTERS_MAX
    name, arguments, task_id = (it if len(it) <= limit else f"{it[:limit]}…" for it in texts)
    return TaskCall(name=name, arguments=arguments, task_id=task_id)
