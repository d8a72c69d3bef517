"""The options of ``ottla produce`` that select schemas."""

from __future__ import annotations

import functools
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, TypeVar

import click
from click.core import ParameterSource

from ottla.cli.schema_registry import schema_registry_option

R = TypeVar("R")


@dataclass(frozen=True, slots=True, kw_only=True)
class SchemaChoice:
    """The subjects by which keys and values are encoded; ``None``: they are sent unchanged."""

    key_subject: str | None
    value_subject: str | None = None
    version: int | None = None
    message: str | None = None
    registry_url: str | None

    @property
    def parts(self) -> tuple[str, ...]:
        """Which of key and value are encoded."""
        subjects = {"key": self.key_subject, "value": self.value_subject}
        return tuple(part for part, subject in subjects.items() if subject is not None)


key_schema_option = click.option(
    "--key-schema",
    "has_key_schema",
    is_flag=True,
    help="Encode each key by the latest schema of the subject TOPIC-key.",
)


def schema_options(function: Callable[..., R]) -> Callable[..., R]:
    """Give a command with a ``topic`` the options, and its function ``schemas``."""

    @click.option(
        "--schema",
        "has_schema",
        is_flag=True,
        help="Encode each JSON value by the latest schema of the subject TOPIC-value.",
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
        has_schema: bool,
        subject: str | None,
        schema_version: int | None,
        message: str | None,
        has_key_schema: bool,
        schema_registry: str | None,
        **others: Any,  # noqa: ANN401 -- click's
    ) -> R:
        topic = others["topic"]
        if subject is None and (has_schema or schema_version or message is not None):
            subject = f"{topic}-value"
        if subject is None and not has_key_schema:
            source = click.get_current_context().get_parameter_source("schema_registry")
            if source is ParameterSource.COMMANDLINE:
                raise click.UsageError("--schema-registry needs --schema or --key-schema")
            return function(schemas=None, **others)
        schemas = SchemaChoice(
            key_subject=f"{topic}-key" if has_key_schema else None,
            value_subject=subject,
            version=schema_version,
            message=message,
            registry_url=schema_registry,
        )
        return function(schemas=schemas, **others)

    return with_schemas
