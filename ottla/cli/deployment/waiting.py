"""Waits for the probes of all brokers of this server, and restarts them when that is safe."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Final

from ottla.cli.deployment.layout import HTTP_PORT, Installation, Layout, broker_addresses
from ottla.cli.deployment.machine import Machine
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.server.probes import why_unhealthy

POLL_S: Final = 0.2
REMINDER_S: Final = 10.0

USUALLY_READY_S: Final = 15.0
READY_WITHIN_S: Final = 180.0
SYNCED_WITHIN_S: Final = 3_600.0
"""A server that was replaced copies all its data."""

_LOG: Final = "check 'journalctl -u ottla-server' and the firewalls, and repeat this command"


def wait_until(problem: Callable[[], str | None], within_s: float, remedy: str) -> None:
    """Wait until there is no problem, and report it from time to time."""
    started_s = said_s = time.monotonic()
    while (found := problem()) is not None:
        now_s = time.monotonic()
        if now_s - started_s >= within_s:
            raise CommandError(f"{found.rstrip('.')}; {remedy}")
        if now_s - said_s >= REMINDER_S:
            said_s = now_s
            say(f"waiting: {found}")
        time.sleep(POLL_S)


def server_problem(installation: Installation, layout: Layout, *, synced: bool) -> str | None:
    """Return why a broker of this server fails its probe; ``None`` if all pass."""
    addresses = broker_addresses(installation, layout, HTTP_PORT)
    for broker_id, address in zip(installation.broker_ids, addresses, strict=True):
        if (reason := why_unhealthy(address, synced=synced)) is not None:
            return f"broker {broker_id}: {reason}"
    return None


def is_ready_soon(installation: Installation, layout: Layout) -> bool:
    """Return whether all brokers serve clients within the usual time for a start."""
    try:
        wait_ready(installation, layout, USUALLY_READY_S)
    except CommandError:
        return False
    return True


def wait_ready(
    installation: Installation, layout: Layout, within_s: float = READY_WITHIN_S
) -> None:
    """Wait until all brokers serve clients."""
    wait_until(lambda: server_problem(installation, layout, synced=False), within_s, _LOG)


def wait_synced(installation: Installation, layout: Layout) -> None:
    """Wait until another server may be restarted."""
    wait_until(lambda: server_problem(installation, layout, synced=True), SYNCED_WITHIN_S, _LOG)


def restart(installation: Installation, machine: Machine) -> None:
    """Restart the service as soon as the cluster can spare the brokers that are serving.

    An interrupted round of restarts can thus be repeated from its first server.
    """
    addresses = broker_addresses(installation, machine.layout, HTTP_PORT)

    def why_needed() -> str | None:
        serving = (each for each in addresses if why_unhealthy(each, synced=False) is None)
        for reason in filter(None, (why_unhealthy(each, synced=True) for each in serving)):
            return f"{reason} To restart anyway, run: sudo systemctl restart ottla-server"
        return None

    wait_until(why_needed, SYNCED_WITHIN_S, "or repeat this command when it is in sync")
    machine.restart()
