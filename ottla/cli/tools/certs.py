"""``ottla certs``: arguments; the work is in :mod:`ottla.cli.tools.certs_create`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

import click

BROKERS_MAX: Final = 1_000
DAYS_DEFAULT: Final = 365
DAYS_MAX: Final = 36_500


_DAYS: Final = click.option(
    "--days",
    type=click.IntRange(min=1, max=DAYS_MAX),
    default=DAYS_DEFAULT,
    show_default=True,
    metavar="N",
    help="How long they are good for. The authority is good for ten years, or longer.",
)


@click.group
def certs() -> None:
    """Make certificates for mutual TLS."""


@certs.command
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    required=True,
    metavar="DIR",
    help="Where the files go. An authority that is there already signs the new ones.",
)
@click.option(
    "--brokers",
    type=click.IntRange(min=1, max=BROKERS_MAX),
    default=3,
    show_default=True,
    metavar="N",
    help="Certificates for broker-0 and so on.",
)
@click.option(
    "--host",
    "hosts",
    multiple=True,
    metavar="NAME",
    help="Name or address that brokers are found at, besides localhost and this machine's name; "
    "may be repeated.",
)
@click.option(
    "--client",
    "clients",
    multiple=True,
    metavar="NAME",
    help="A certificate for a client of that name; may be repeated.  [default: client]",
)
@click.option(
    "--replace",
    "replaced",
    multiple=True,
    metavar="NAME",
    help="Issue the certificate of this broker, such as broker-3, again with the hosts given now; "
    "its key stays. May be repeated.",
)
@_DAYS
def create(
    *,
    out: Path,
    brokers: int,
    hosts: Sequence[str],
    clients: Sequence[str],
    replaced: Sequence[str],
    days: int,
) -> None:
    """Create an authority, and certificates for brokers and clients.

    Good for a test or a small cluster. Missing files are added; existing ones are kept, except
    with --replace. Prints the hosts in each broker's certificate.
    """
    from ottla.cli.tools.certs_create import create_certificates  # noqa: PLC0415 -- brings OpenSSL along

    create_certificates(
        out,
        brokers=brokers,
        hosts=hosts,
        clients=clients or ("client",),
        days=days,
        replaced=replaced,
    )


@certs.command
@click.option(
    "--out",
    type=click.Path(exists=True, file_okay=False, path_type=Path),
    required=True,
    metavar="DIR",
    help="What 'ottla certs create' made, with the authority's key.",
)
@_DAYS
def renew(*, out: Path, days: int) -> None:
    """Give all certificates in a directory a later end.

    The keys stay, and so do names and hosts. A running broker takes its new file within seconds;
    clients read theirs when they start. The authority is renewed too if it would expire earlier.
    """
    from ottla.cli.tools.certs_create import renew_certificates  # noqa: PLC0415 -- brings OpenSSL along

    renew_certificates(out, days=days)
