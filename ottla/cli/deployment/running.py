"""Implements ``ottla server run`` and ``ottla server restart``."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from ottla.cli.deployment import waiting
from ottla.cli.deployment.layout import Installation, Layout, broker_settings
from ottla.cli.deployment.machine import Machine
from ottla.cli.failure import CommandError
from ottla.cli.server.child_output import ChildOutput
from ottla.cli.server.local_cluster import broker_arguments, supervise, take_stop_signals
from ottla.cli.server.supervisor import Child, Supervisor
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE


def run_server(layout: Layout) -> int:
    """Run this server's brokers until stopped; return the exit status."""
    installation = _installed(layout)
    for directory in map(layout.directory, installation.broker_ids):
        if not (directory / META_PROPERTIES_FILE).exists():
            raise CommandError(
                f"the data in {directory} is missing; mount its disk or, if that is permanently "
                "lost, install this server's join file with --replace"
            )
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
    installation, layout = _installed(machine.layout), machine.layout
    broker_settings(installation, layout)  # a mistake in them would keep the brokers down
    waiting.restart(installation, machine)
    waiting.wait_ready(installation, layout)
    waiting.wait_synced(installation, layout)
    print(f"{installation.server_name} was restarted, and is in sync")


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
