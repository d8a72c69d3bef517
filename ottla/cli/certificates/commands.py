"""Options and help of ``ottla certs``; :mod:`ottla.cli.certificates.create` implements it."""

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
    help="Validity of the certificates in days. The certificate authority is valid for at least "
    "ten years.",
)


@click.group
def certs() -> None:
    """Create and renew certificates for mutual TLS."""


@certs.command
@click.option(
    "--out",
    type=click.Path(file_okay=False, path_type=Path),
    required=True,
    metavar="DIR",
    help="Directory for the files. If it has a certificate authority, that signs the new "
    "certificates.",
)
@click.option(
    "--brokers",
    type=click.IntRange(min=1, max=BROKERS_MAX),
    default=3,
    show_default=True,
    metavar="N",
    help="Number of broker certificates: broker-0, broker-1 and so on.",
)
@click.option(
    "--host",
    "hosts",
    multiple=True,
    metavar="NAME",
    help="Host name or IP address at which clients reach the brokers, besides localhost and this "
    "machine's name; can be repeated.",
)
@click.option(
    "--client",
    "clients",
    multiple=True,
    metavar="NAME",
    help="Create a client certificate with this name; can be repeated.  [default: client]",
)
@click.option(
    "--replace",
    "replaced",
    multiple=True,
    metavar="NAME",
    help="Reissue this broker's certificate, e.g. broker-3, for the hosts specified now, keeping "
    "its key; can be repeated.",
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
    """Create a CA, and certificates for brokers and clients.

    Suitable for a test or a small cluster. Missing files are added; existing ones are kept, except
    with --replace. Prints the hosts in each broker's certificate.
    """
    from ottla.cli.certificates.create import create_certificates  # noqa: PLC0415 -- brings OpenSSL along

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
    help="Directory from 'ottla certs create', including the CA's key.",
)
@_DAYS
def renew(*, out: Path, days: int) -> None:
    """Extend the validity of all certificates in a directory.

    Keys, names and hosts do not change. Running brokers and Ottla's clients reload their files;
    restart Kafka clients. The CA is renewed too if it would expire earlier.
    """
    from ottla.cli.certificates.create import renew_certificates  # noqa: PLC0415 -- brings OpenSSL along

    renew_certificates(out, days=days)
