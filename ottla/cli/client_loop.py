"""Runs a command's client calls on an event loop, and translates their errors.

The client library's log of retries is suppressed: a command prints one message when it fails, and
nothing while it may still succeed. The library's errors name keyword arguments, which are replaced
by the corresponding options.
"""

import asyncio
import logging
import signal
import sys
from collections.abc import Callable, Coroutine
from typing import Any, Final

import click

from ottla.cli.failure import INTERRUPTED, CommandError
from ottla.cli.output import say
from ottla.common.runtime.host import IS_UNIX
from ottla.model.errors import OttlaError

if IS_UNIX:
    from uvloop import run as _run
else:
    from asyncio import run as _run


_OPTIONS: Final = {
    "bootstrap_servers": "--bootstrap",
    "ssl_ca_location": "--ssl-ca-location",
    "ssl_certificate_location": "--ssl-certificate-location",
    "ssl_key_location": "--ssl-key-location",
}


def run_client[T](main: Coroutine[Any, Any, T]) -> T:
    """Run ``main`` and return what it returns; Ctrl-C cancels it.

    Raises :exc:`CommandError` for an error of the client or the broker, and
    :exc:`click.exceptions.Exit` after Ctrl-C.
    """
    silence_client_log()
    try:
        result: T = _run(main)
    except KeyboardInterrupt:
        if sys.stderr.isatty():
            say("")  # the terminal shows ^C, and the prompt should not stand beside it
        raise click.exceptions.Exit(INTERRUPTED) from None
    except OttlaError as error:
        raise CommandError(in_words_of_the_command_line(str(error))) from error
    return result


def on_signal(number: int, callback: Callable[[], object]) -> Callable[[], object]:
    """Call back in the running loop on each such signal. Return a function that ends this."""
    loop = asyncio.get_running_loop()
    if IS_UNIX:
        loop.add_signal_handler(number, callback)
        return lambda: loop.remove_signal_handler(number)
    previous = signal.signal(
        number, lambda *_: loop.is_closed() or loop.call_soon_threadsafe(callback)
    )
    return lambda: signal.signal(number, previous)


def silence_client_log() -> None:
    """Suppress the client library's log of retries."""
    logger = logging.getLogger("ottla.client")
    logger.addHandler(logging.NullHandler())
    logger.propagate = False


def in_words_of_the_command_line(text: str) -> str:
    """Replace the names of the library's arguments by those of options."""
    for argument, option in _OPTIONS.items():
        text = text.replace(argument, option)
    return text
