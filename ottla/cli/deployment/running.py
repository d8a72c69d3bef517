"""Implements ``ottla server run`` and ``ottla server restart``."""

import os
import sys
from collections.abc import Sequence

from ottla.cli.deployment import checks, waiting
from ottla.cli.deployment.files import PUBLIC, write_file
from ottla.cli.deployment.layout import Installation, Layout, broker_settings
from ottla.cli.deployment.machine import Machine
from ottla.cli.deployment.trial import TRIAL_VARIABLE, WITHOUT_UNIT
from ottla.cli.deployment.unit import unit_text
from ottla.cli.failure import CommandError
from ottla.cli.server.child_output import ChildOutput
from ottla.cli.server.local_cluster import broker_arguments, supervise, take_stop_signals
from ottla.cli.server.supervisor import Child, Supervisor


def run_server(layout: Layout) -> int:
    """Run this server's brokers until stopped, or only try that; return the exit status."""
    if trial := os.environ.pop(TRIAL_VARIABLE, None):
        from ottla.cli.deployment import start_checks  # noqa: PLC0415 -- imports the broker

        now_ms = Machine(layout).now_ms()
        start_checks.check_can_start(layout, now_ms, with_files=trial != WITHOUT_UNIT)
        return 0
    installation = _installed(layout)
    checks.check_has_data(installation, layout)
    brokers = {
        f"broker-{settings['node.id']}": broker_arguments(settings, layout.sources())
        for settings in broker_settings(installation, layout)
    }
    return supervise(brokers, _keep_running)


async def _keep_running(children: Sequence[Child]) -> int:
    output = ChildOutput(sys.stderr.buffer, [child.name for child in children])
    supervisor = Supervisor(children, show=output.show, say=output.say)
    take_stop_signals(supervisor.stop)
    return await supervisor.run_as_part()


def restart_server(machine: Machine) -> None:
    """Restart this server's brokers without harm to clients, and wait until they are in sync."""
    machine.check_can_manage()
    installation = _installed(machine.layout)
    checks.check_addresses(installation, machine)
    if not machine.is_running():
        checks.check_ports(installation, machine.layout, installation.broker_ids)
    _upgrade_and_try_unit(installation, machine)
    waiting.restart(installation, machine)
    waiting.wait_ready(installation, machine)
    waiting.wait_synced(installation, machine)
    print(f"{installation.server_name} was restarted, and is in sync")


def _upgrade_and_try_unit(installation: Installation, machine: Machine) -> None:
    """Give the server the unit of this version, unless the service could not start with it."""
    file = machine.layout.unit
    try:
        before = file.read_bytes() if file.exists() else b""
        write_file(file, unit_text().encode(), PUBLIC)
        try:
            checks.check_service(machine, f"{installation.server_name} was not restarted")
        except CommandError:
            if before:
                write_file(file, before, PUBLIC)
                machine.reload_units()
            raise
    except OSError as error:
        raise CommandError(
            f"cannot write {error.filename or file}: {error.strerror}; fix that, and repeat this "
            "command"
        ) from error


def server_health(layout: Layout, *, synced: bool) -> str:
    """Return a sentence if all brokers of this server pass; raises :exc:`CommandError`."""
    installation = _installed(layout)
    if (problem := waiting.server_problem(installation, layout, synced=synced)) is not None:
        raise CommandError(problem)
    return f"All brokers of {installation.server_name} are {'in sync' if synced else 'ready'}."


def _installed(layout: Layout) -> Installation:
    if (installation := layout.installed()) is None:
        raise CommandError(
            f"{layout.installation} does not exist; install this server's join file first"
        )
    return installation
