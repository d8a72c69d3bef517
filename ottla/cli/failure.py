"""The error and the exit statuses of a failed command."""

from __future__ import annotations

from typing import Final

import click

INTERRUPTED: Final = 130
"""Exit status after Ctrl-C: 128 and the number of SIGINT, as shells report it."""


class CommandError(click.ClickException):
    """A failure with exit status 1. The message states the reason and the remedy."""
