"""Parses the options ``--where [TOPIC:]FIELD=VALUE``. No message has a value."""

import re
from collections import defaultdict
from collections.abc import Sequence
from typing import Final

import click

from ottla.model.erasure_requests import TopicSelection

_CONDITION: Final = re.compile(r"(?:([A-Za-z0-9._-]+):)?([^=\s](?:[^=]*[^=\s])?)=(.+)", re.DOTALL)


def selections_in(
    texts: Sequence[str], topics: Sequence[str], *, has_keys: bool
) -> list[TopicSelection]:
    """Return one selection per topic and field. A condition without a topic is for ``topics``."""
    values: defaultdict[tuple[str, str], list[str]] = defaultdict(list)
    parsed = [_parsed(text, number) for number, text in enumerate(texts, 1)]
    others = [each for each in topics if all(each != topic for topic, _, _ in parsed)]
    for topic, path, value in parsed:
        if topic is None and has_keys:
            raise click.UsageError(
                f"--where {path}=... and --key would apply to the same topics; specify the topic "
                f"of the field, as in --where TOPIC:{path}=VALUE"
            )
        if topic is None and not others:
            raise click.UsageError(
                f"--where {path}=... has no topic; specify it as --where TOPIC:{path}=VALUE"
            )
        for name in others if topic is None else [topic]:
            values[name, path].append(value)
    return [
        TopicSelection(topic=topic, path=path, values=tuple(dict.fromkeys(each)))
        for (topic, path), each in values.items()
    ]


def _parsed(text: str, number: int) -> tuple[str | None, str, str]:
    if (found := _CONDITION.fullmatch(text)) is None:
        raise click.UsageError(
            f"--where number {number} is not a condition; specify FIELD=VALUE or "
            "TOPIC:FIELD=VALUE, with a value and without spaces around the field"
        )
    return found[1], found[2], found[3]
