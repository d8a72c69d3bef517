"""Asks the user before a command does something that cannot be undone."""

from __future__ import annotations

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


def warn(warnings: Sequence[str], *, yes: bool) -> None:
    """Print warnings and, at a terminal, ask whether to continue. A script continues."""
    for warning in warnings:
        say(f"warning: {warning}")
    if warnings and sys.stdin.isatty():
        confirm("Continue?", yes=yes)
