"""Asks the user before a command does something that cannot be undone."""

import sys
from collections.abc import Sequence

import click

from ottla.cli.failure import CommandError
from ottla.cli.output import say


def confirm(question: str, *, yes: bool) -> None:
    """Raise :exc:`CommandError` unless the user agrees, at the terminal or with ``--yes``."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise CommandError("nothing was changed: there is no terminal to confirm at; add --yes")
    if not click.confirm(question, err=True):
        raise CommandError("nothing was changed")


def confirm_stakes(stakes: Sequence[str], question: str, *, yes: bool) -> None:
    """Print what would be lost or end, and :func:`confirm` that. Without stakes, ask nothing."""
    for stake in stakes:
        say(f"warning: {stake}")
    if stakes:
        confirm(question, yes=yes)
