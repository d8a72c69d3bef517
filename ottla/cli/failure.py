"""The error and the exit statuses of a failed command."""

from typing import Final

import click

from ottla.common.runtime.host import IS_UNIX

INTERRUPTED: Final = 130
"""Exit status after Ctrl-C: 128 and the number of SIGINT, as shells report it."""


class CommandError(click.ClickException):
    """A failure with exit status 1. The message states the reason and the remedy."""


def require_unix(command: str) -> None:
    """Raise :exc:`CommandError` on other systems. Call it before importing the implementation."""
    if not IS_UNIX:
        raise CommandError(
            f"the command '{command}' needs Linux or another Unix; run it in WSL, in a container "
            "or on a server. Commands that only talk to a cluster work here"
        )
