"""The option ``--metrics-listen`` of commands that keep running."""

from typing import TYPE_CHECKING

import click

from ottla.cli.failure import CommandError
from ottla.common.config.addresses import Address, parse_address

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry


def parse_listen_address(
    _context: click.Context, _option: click.Parameter, text: str | None
) -> Address | None:
    """Return the value of the option."""
    try:
        return None if text is None else parse_address(text)
    except ValueError:
        raise click.BadParameter(f"{text!r} is not an address such as 127.0.0.1:8192") from None


def serve_metrics(address: Address, registry: CollectorRegistry) -> None:
    """Serve metrics until the process exits. Raises :exc:`CommandError`."""
    from prometheus_client import start_http_server  # noqa: PLC0415 -- not for --help

    try:
        start_http_server(address.port, address.host, registry)
    except OSError as error:
        raise CommandError(
            f"cannot listen on {address}: {error.strerror}; change --metrics-listen"
        ) from error
