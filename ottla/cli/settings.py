"""``ottla settings``: every setting of brokers and topics, with what it does.

The list comes from the brokers' own tables, so it matches the installed version.
"""

import sys
import textwrap
from collections.abc import Iterator, Sequence
from typing import NamedTuple

import click

from ottla.cli.failure import CommandError
from ottla.cli.options import json_option
from ottla.cli.output import print_json, print_table, terminal_width
from ottla.common.config.brokers.broker_setting import Section
from ottla.common.config.brokers.settings import SETTINGS, UNIT_ROWS
from ottla.common.config.topic_settings import TOPIC_SETTINGS


class Row(NamedTuple):
    """One setting; the field names are the columns."""

    setting: str
    of: str
    """``topic`` or ``broker``."""
    default: str
    takes: str
    documentation: str


def _of_topics() -> Iterator[Row]:
    for row in TOPIC_SETTINGS.values():
        yield Row(row.key, "topic", row.default, row.takes, row.documentation)


def _of_brokers() -> Iterator[Row]:
    topic_keys = {row.synonym: row.key for row in TOPIC_SETTINGS.values() if row.synonym}
    for row in SETTINGS.values():
        documentation = row.documentation
        if row.section is Section.TOPIC_DEFAULTS:
            documentation = f"The default {topic_keys[row.key]} for topics that do not set it."
        if row.dynamic:
            documentation += " Can be changed while brokers run."
        yield Row(row.key, "broker", row.default, row.kind.takes, documentation)
    for unit in UNIT_ROWS.values():
        yield Row(unit.key, "broker", "", unit.kind.takes, f"The same as {unit.means}.")


@click.command
@click.argument("words", metavar="[WORD]...", nargs=-1)
@click.option("--topics", "topics_only", is_flag=True, help="List only topic settings.")
@click.option("--brokers", "brokers_only", is_flag=True, help="List only broker settings.")
@json_option
def settings(words: Sequence[str], *, topics_only: bool, brokers_only: bool, as_json: bool) -> None:
    """List topic and broker settings with their defaults, valid values and effects.

    With WORDs, list the settings whose names contain one of them, as in 'ottla settings retention'.

    Topic settings go to --config of 'ottla topic create' and 'ottla topic alter'. Broker settings
    go to --set of 'ottla up' and 'ottla broker', into their file, or into the environment.
    """
    if topics_only and brokers_only:
        raise click.UsageError("--topics and --brokers cannot be combined")
    rows = [
        row
        for row in (*_of_topics(), *_of_brokers())
        if not (topics_only and row.of != "topic")
        and not (brokers_only and row.of != "broker")
        and (not words or any(word.lower() in row.setting for word in words))
    ]
    if not rows:
        raise CommandError(
            f"no setting has {' or '.join(map(repr, words))} in its name; 'ottla settings' lists "
            "all of them"
        )
    if as_json:
        print_json([row._asdict() for row in rows])
    elif sys.stdout.isatty():
        print("\n\n".join(_for_people(row, min(terminal_width(), 100)) for row in rows))
    else:
        print_table(Row._fields, rows)


def _for_people(row: Row, width: int) -> str:
    about = f"{row.documentation} Valid values: {row.takes}."
    default = f"default {row.default}" if row.default else "not set"
    indent = "    "
    text = textwrap.fill(about, width, initial_indent=indent, subsequent_indent=indent)
    return f"{row.setting}  ({row.of}, {default})\n{text}"
