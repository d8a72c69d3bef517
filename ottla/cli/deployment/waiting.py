"""Waits for the probes of all brokers of this server, and restarts them when that is safe.

A wait for the brokers ends at once if their service has exited: a dead one is not waiting.
"""

import time
from collections.abc import Callable
from typing import Final

from ottla.cli.deployment.checks import check_service
from ottla.cli.deployment.handshakes import is_listening
from ottla.cli.deployment.layout import GRPC_PORT, HTTP_PORT, Installation, Layout, broker_addresses
from ottla.cli.deployment.machine import Machine
from ottla.cli.failure import CommandError
from ottla.cli.output import say
from ottla.cli.server.probes import why_unhealthy

POLL_S: Final = 0.2
REMINDER_S: Final = 10.0

USUALLY_READY_S: Final = 15.0
READY_WITHIN_S: Final = 180.0

_LOG: Final = "check 'journalctl -u ottla-server' and the firewalls, and repeat this command"


class ServiceExitedError(CommandError):
    """The service is not running, although it was started."""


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


def is_ready_soon(installation: Installation, machine: Machine) -> bool:
    """Return whether all brokers serve clients within the usual time for a start.

    If not, they are at least running; otherwise this raises :exc:`CommandError`.
    """
    try:
        wait_ready(installation, machine, USUALLY_READY_S)
    except ServiceExitedError:
        raise
    except CommandError:
        _wait_for(lambda: _why_not_listening(installation, machine.layout), machine, READY_WITHIN_S)
        return False
    return True


def _why_not_listening(installation: Installation, layout: Layout) -> str | None:
    addresses = broker_addresses(installation, layout, GRPC_PORT)
    for broker_id, address in zip(installation.broker_ids, addresses, strict=True):
        if not is_listening(address._replace(host="localhost") if address.is_wildcard else address):
            return f"broker {broker_id} has not started"
    return None


def wait_ready(
    installation: Installation, machine: Machine, within_s: float = READY_WITHIN_S
) -> None:
    """Wait until all brokers serve clients."""
    _wait_for(lambda: server_problem(installation, machine.layout, synced=False), machine, within_s)


def wait_synced(installation: Installation, machine: Machine) -> None:
    """Wait until another server may be restarted."""
    layout, within_s = machine.layout, machine.patience.for_sync_s
    _wait_for(lambda: server_problem(installation, layout, synced=True), machine, within_s)


def _wait_for(problem: Callable[[], str | None], machine: Machine, within_s: float) -> None:
    def problem_of_running_service() -> str | None:
        if (found := problem()) is not None and not machine.is_running():
            lines = machine.last_lines()
            raise ServiceExitedError(
                "the service ottla-server has exited; fix the cause that 'journalctl -u "
                "ottla-server' shows, and repeat this command"
                + (lines and f". Its last lines were:\n{lines}")
            )
        return found

    wait_until(problem_of_running_service, within_s, _LOG)


def restart(installation: Installation, machine: Machine) -> None:
    """Restart the service as soon as the cluster can spare the brokers that are serving.

    An interrupted round of restarts can thus be repeated from its first server.
    """
    planned = broker_addresses(installation, machine.layout, HTTP_PORT)
    # The running brokers may have another listen.host, but they have the server's name.
    by_name = (each._replace(host=installation.server_name) for each in planned)
    addresses = dict.fromkeys((*planned, *by_name))

    def why_needed() -> str | None:
        serving = (each for each in addresses if why_unhealthy(each, synced=False) is None)
        for reason in filter(None, (why_unhealthy(each, synced=True) for each in serving)):
            return f"{reason} To restart anyway, run: sudo systemctl restart ottla-server"
        return None

    if why_needed() is not None:
        within_s = machine.patience.for_sync_s
        wait_until(why_needed, within_s, "or repeat this command when it is in sync")
        # The caller's check may be an hour old.
        check_service(machine, f"{installation.server_name} was not restarted")
    machine.restart()
