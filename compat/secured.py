"""Ottla brokers that want to know who their clients are.

Each has a listener for each way to log in: with a certificate (``SSL``), and with a password or a
token, with encryption and without (``SASL_SSL``, ``SASL_PLAINTEXT``). :data:`USER` has a password,
and everybody may do everything that no rule speaks of.
"""

import os
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from compat.token_provider import AUDIENCE, ISSUER, TokenProvider
from ottla.testing.broker_process import free_port
from ottla.testing.cluster_processes import ClusterProcesses

USER: Final = "alice"
PASSWORD: Final = "alice-secret"

PROTOCOLS: Final = ("SASL_PLAINTEXT", "SASL_SSL", "SSL")


@dataclass(frozen=True, slots=True, kw_only=True)
class Logins:
    """How to log in to a cluster."""

    bootstrap: Mapping[str, str]
    """By protocol."""
    certificates: Path
    """``ca.pem``, ``client.pem`` and ``client-key.pem``."""
    provider: TokenProvider


@contextmanager
def secured(
    directory: Path, *, brokers: int, settings: Mapping[str, str], client_certificates: bool
) -> Iterator[tuple[ClusterProcesses, Logins]]:
    """Run brokers; with ``client_certificates``, the listener ``SSL`` wants one."""
    certificates = directory / "certificates"
    _ottla("certs", "create", "--out", str(certificates), "--brokers", str(brokers))
    ports = {protocol: [free_port() for _ in range(brokers)] for protocol in PROTOCOLS}
    with ExitStack() as stack:
        provider = stack.enter_context(TokenProvider())
        cluster = ClusterProcesses(
            size=brokers,
            data_directory=directory,
            certificates=certificates,
            settings={
                **settings,
                "sasl.oauthbearer.jwks.endpoint.url": provider.url("keys"),
                "sasl.oauthbearer.expected.issuer": ISSUER,
                "sasl.oauthbearer.expected.audience": AUDIENCE,
                "ssl.client.auth": "required" if client_certificates else "none",
            },
            settings_of={
                broker: {
                    "broker.rack": f"RACK{broker}",
                    "listeners": ",".join(
                        f"{protocol}://127.0.0.1:{of_protocol[broker]}"
                        for protocol, of_protocol in ports.items()
                    ),
                }
                for broker in range(brokers)
            },
        )
        stack.enter_context(cluster)
        _ottla(
            "user", "add", USER, "--bootstrap", cluster.bootstrap,
            OTTLA_NEW_PASSWORD=PASSWORD, OTTLA_CERTS=str(certificates),
        )  # fmt: skip
        yield (
            cluster,
            Logins(
                bootstrap={
                    protocol: ",".join(f"127.0.0.1:{port}" for port in of_protocol)
                    for protocol, of_protocol in ports.items()
                },
                certificates=certificates,
                provider=provider,
            ),
        )


def _ottla(*arguments: str, **environment: str) -> None:
    subprocess.run(
        [sys.executable, "-m", "ottla", *arguments],
        check=True,
        capture_output=True,
        env={**os.environ, **environment},
    )
