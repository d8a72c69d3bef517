"""The options of ``ottla produce`` that select schemas."""

import functools
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

import click

from ottla.cli.schema_registry import schema_registry_option
from ottla.model.replacing import replace


@dataclass(frozen=True, slots=True, kw_only=True)
class SchemaChoice:
    """The subjects by which keys and values are encoded; ``None``: they are sent unchanged."""

    key_subject: str | None
    value_subject: str | None = None
    version: int | None = None
    message: str | None = None
    registry_url: str | None
    implied: frozenset[str] = frozenset()
    """The parts that are encoded only if their subject exists, and unless they name a schema."""

    @property
    def subjects(self) -> dict[str, str]:
        """The subject of each part that is encoded: key, value."""
        subjects = {"key": self.key_subject, "value": self.value_subject}
        return {part: subject for part, subject in subjects.items() if subject is not None}

    @property
    def required(self) -> tuple[str, ...]:
        """The parts for which the user has asked for a schema."""
        return tuple(part for part in self.subjects if part not in self.implied)

    def without_implied(self, parts: Collection[str]) -> SchemaChoice:
        """Return the choice with these parts sent unchanged, unless they are required."""
        dropped = self.implied.intersection(parts)
        return replace(
            self,
            key_subject=None if "key" in dropped else self.key_subject,
            value_subject=None if "value" in dropped else self.value_subject,
            implied=self.implied - dropped,
        )


def key_choice(topic: str, registry_url: str | None, *, has_schema: bool | None) -> SchemaChoice:
    """Return the choice for ``--key-schema``, ``--no-key-schema``, or neither."""
    return SchemaChoice(
        key_subject=None if has_schema is False else f"{topic}-key",
        registry_url=registry_url,
        implied=frozenset(["key"] if has_schema is None else []),
    )


key_schema_option = click.option(
    "--key-schema/--no-key-schema",
    "has_key_schema",
    default=None,
    help="Encode each key by the schema of the topic's keys, or else by the latest of the subject "
    "TOPIC-key.  [default: unless the topic has plain keys, or no such subject]",
)


def schema_options[R](function: Callable[..., R]) -> Callable[..., R]:
    """Give a command with a ``topic`` the options, and its function ``schemas``."""

    @click.option(
        "--schema/--no-schema",
        "has_schema",
        default=None,
        help="Encode each JSON value by the latest schema of the subject TOPIC-value. --no-schema "
        "also applies to keys, unless --key-schema is given.  [default: if the subject exists]",
    )
    @click.option("--subject", metavar="NAME", help="Like --schema, with this subject.")
    @click.option(
        "--schema-version",
        type=click.IntRange(min=1),
        metavar="N",
        help="Like --schema, with this version.",
    )
    @click.option(
        "--message",
        metavar="NAME",
        help="Like --schema, with this Protobuf message.  [default: the schema's first]",
    )
    @key_schema_option
    @schema_registry_option
    @functools.wraps(function)
    def with_schemas(
        *,
        has_schema: bool | None,
        subject: str | None,
        schema_version: int | None,
        message: str | None,
        has_key_schema: bool | None,
        schema_registry: str | None,
        **others: Any,  # noqa: ANN401 -- click's
    ) -> R:
        topic = others["topic"]
        is_named = subject is not None or schema_version is not None or message is not None
        if has_schema is False and is_named:
            raise click.UsageError(
                "--no-schema cannot be combined with a subject, version or message"
            )
        if has_schema is False:
            has_key_schema = bool(has_key_schema)
        keys = key_choice(topic, schema_registry, has_schema=has_key_schema)
        schemas = replace(
            keys,
            value_subject=None if has_schema is False else subject or f"{topic}-value",
            version=schema_version,
            message=message,
            implied=keys.implied.union(["value"] if has_schema is None and not is_named else []),
        )
        return function(schemas=schemas, **others)

    return with_schemas
