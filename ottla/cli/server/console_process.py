"""Runs a broker's console in a child process, of which this is also the main module.

The console is a client that reads all topics and groups, searches records and renders pages. In the
broker's interpreter, each of these would delay producers.
"""

import pickle
import sys
from typing import TYPE_CHECKING, Final

import uvloop

from ottla import __version__
from ottla.broker.http.port.application_process import (
    ApplicationProcess,
    ProcessUnavailableError,
    serve,
)
from ottla.broker.http.port.asgi import PAGE_FAILED, Application, Message, Receive, Send
from ottla.cli.server.console import Ports, console_at, console_of, ports_of, unavailable
from ottla.common.runtime.logging import Format, Severity, configure, emit
from ottla.common.runtime.memory import memory_budget, share_memory
from ottla.model.limits import MIB

if TYPE_CHECKING:
    from ottla.broker.lifecycle import Broker
    from ottla.common.config.brokers.broker_config import BrokerConfig

MEMORY_BYTES_MIN: Final = 512 * MIB
"""A broker with a lower limit cannot spare a second interpreter, and runs the console itself."""

_PORTS: Final = "ottla.ports"
_UNAVAILABLE: Final = unavailable(
    "The console's process has exited; reload the page. If Ottla was reinstalled or removed while "
    "this broker was running, restart the broker. Clients are not affected."
)


def isolated_console_of(config: BrokerConfig, broker: Broker) -> Application:
    """Return the console of a broker that has a process to itself."""
    if not config.listeners.console_enabled or memory_budget().limit_bytes < MEMORY_BYTES_MIN:
        return console_of(config, broker)
    command = [sys.executable, "-P", "-m", __name__, __version__]
    process = ApplicationProcess(command, pickle.dumps(config))

    async def relay(scope: Message, receive: Receive, send: Send) -> None:
        try:
            await process({**scope, _PORTS: pickle.dumps(ports_of(config, broker))}, receive, send)
        except ProcessUnavailableError as error:
            emit(PAGE_FAILED, path=scope["path"], error=error)
            await _UNAVAILABLE(scope, receive, send)

    return relay


def _create(setup: bytes) -> Application:
    config: BrokerConfig = pickle.loads(setup)  # noqa: S301 -- from the parent process
    share_memory(config.node.brokers_per_machine)
    diagnostics = config.diagnostics
    configure(form=Format(diagnostics.format), severity=Severity[diagnostics.level.upper()])
    ports: Ports | None = None
    console = console_at(config, lambda: ports)

    async def respond(scope: Message, receive: Receive, send: Send) -> None:
        nonlocal ports
        ports = pickle.loads(scope[_PORTS])  # noqa: S301 -- from the parent process
        await console(scope, receive, send)

    return respond


if __name__ == "__main__":
    if sys.argv[1:] != [__version__]:
        sys.exit(f"the broker does not run the installed version {__version__}; restart it")
    uvloop.run(serve(_create))
