"""Runs one broker's process: starts it, prints its addresses, waits and stops it.

Nothing is printed until every listener is open. The first SIGINT or SIGTERM stops the broker
gracefully, even while it starts; the second exits at once. A requested stop has exit status 0. A
broker that fails, or cannot close its logs because its disk is stalled, has status 1.

A broker under ``ottla up`` also stops when the supervisor closes its standard input. That means
either that the whole cluster is stopping, or that the supervisor has died.
"""

import asyncio
import errno
import os
import signal
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, TextIO, cast

import uvloop

from ottla import __version__
from ottla.broker.addresses import BrokerAddresses
from ottla.broker.lifecycle import Broker
from ottla.cli.connection import options_to_reach
from ottla.cli.failure import CommandError
from ottla.cli.output import print_json, say
from ottla.cli.server.archive import archive_line
from ottla.cli.server.broker_loop import BrokerLoop
from ottla.cli.server.console import http_lines
from ottla.cli.server.console_process import isolated_console_of
from ottla.cli.server.ports import Endpoint, check_port
from ottla.cli.server.startup_log import StartupLog
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.access_settings import ALLOW_OPEN
from ottla.common.config.brokers.archive_settings import ARCHIVE_EMBEDDED, ARCHIVE_LOCATION
from ottla.common.config.brokers.broker_config import BrokerConfig, TlsConfig
from ottla.common.config.brokers.entrances import open_to_all
from ottla.common.runtime.garbage_collection import collect_after_growth, freeze_survivors
from ottla.common.runtime.logging import Event, Format, Severity, configure, emit
from ottla.common.runtime.memory import keep_freed_memory, share_memory
from ottla.common.runtime.posix import close_to_others, raise_open_files_limit
from ottla.common.runtime.scheduler import SWITCH_INTERVAL_S
from ottla.model.errors import DiskStalledError, OttlaError
from ottla.storage.directory.checkpoints import META_PROPERTIES_FILE

if TYPE_CHECKING:
    from ottla.cli.server.secure import Administrator

OPEN_TO_ALL: Final = Event("broker.open_to_all", Severity.WARNING)
"""The broker listens where other machines reach it, and does not ask who is there."""

FORCED: Final = 130
"""Exit status after a second Ctrl-C: what was not synced is recovered at the next start."""

_SUPERVISOR_BYTES: Final = 4096


def serve(
    config: BrokerConfig,
    *,
    as_json: bool,
    by_flags: bool = True,
    supervised: bool = False,
    administrator: Administrator | None = None,
    log: StartupLog[str] | None = None,
) -> int:
    """Run a broker until it is stopped; return the exit status.

    ``by_flags`` says whether the command takes ports as flags, for the advice about taken ones. An
    ``administrator`` is set up before the broker says that it is ready. A ``log`` replaces
    standard error, and is released after the greeting.

    Raises :exc:`CommandError` if it cannot start, or failed.
    """
    configure(
        form=Format(config.diagnostics.format),
        severity=Severity[config.diagnostics.level.upper()],
        stream=cast("TextIO | None", log),
    )
    share_memory(config.node.brokers_per_machine)
    keep_freed_memory()
    freeze_survivors()
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    raise_open_files_limit()
    for one in config.listeners.grpc_listeners:
        check_port(Endpoint("gRPC", one.listen, by_flags=by_flags, listener=one.name))
    for listener in config.listeners.kafka:
        check_port(Endpoint("Kafka", listener.listen, by_flags=by_flags, listener=listener.name))
    check_port(Endpoint("HTTP", config.listeners.http, by_flags=by_flags))
    if config.registry.listen is not None and not config.registry.is_automatic:
        check_port(Endpoint("schema registry", config.registry.listen, by_flags=by_flags))
    _check_open_listeners(config)
    try:
        _close_data_to_others(config)
        serving = _Serving(
            config, as_json=as_json, supervised=supervised, administrator=administrator, log=log
        )
        uvloop.run(_exit_if_stalled(serving), loop_factory=BrokerLoop)
    except OttlaError as error:
        raise CommandError(f"{error}{_as_whom(error.__cause__)}") from error
    except BlockingIOError as error:
        raise CommandError(
            f"data directory {config.storage.log_dir} is locked by another process; stop that "
            "process, or choose another directory with --data"
        ) from error
    except OSError as error:
        raise CommandError(_reason(config, error)) from error
    return 0


async def _exit_if_stalled(serving: _Serving) -> None:
    try:
        await serving.run()
    except DiskStalledError as error:
        # An ordinary exit would wait for the threads that the disk blocks.
        say(f"ottla: {error}", level="ERROR")
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(1)


def _reason(config: BrokerConfig, error: OSError) -> str:
    if error.errno == errno.EADDRINUSE:
        return (
            f"cannot listen on {error.filename or 'a port'}: another listener of this broker has "
            "that port, or another program has just taken it; choose other ports, or retry"
        )
    where = error.filename or config.storage.log_dir
    return (
        f"cannot use {where}: {error.strerror}; fix that, or choose another directory with "
        f"--data{_as_whom(error)}"
    )


def _as_whom(cause: BaseException | None) -> str:
    """Name the user that has no permission: in a container the number is not obvious."""
    return f" (as user {os.geteuid()})" if isinstance(cause, PermissionError) else ""


def _close_data_to_others(config: BrokerConfig) -> None:
    """Earlier versions created directories that every account on the machine can read."""
    if not (config.storage.log_dir / META_PROPERTIES_FILE).exists():
        return
    close_to_others(config.storage.log_dir)
    archive = config.values.get(ARCHIVE_LOCATION)
    if archive and config.values.get(ARCHIVE_EMBEDDED) == "true":
        with suppress(FileNotFoundError):
            close_to_others(Path(archive))


def _check_open_listeners(config: BrokerConfig) -> None:
    for each in open_to_all(config):
        advice = _advice_on_open(config.tls, is_encrypted=each.is_encrypted)
        if not config.access.allows_open_listeners:
            raise CommandError(
                f"cannot listen on {each.listen}: {advice}. For a trial on a private network, set "
                f"{ALLOW_OPEN}=true (OTTLA_ALLOW_OPEN_LISTENERS=true)"
            )
        emit(OPEN_TO_ALL, listen=each.listen, advice=advice)


def _advice_on_open(tls: TlsConfig, *, is_encrypted: bool) -> str:
    if not is_encrypted and tls.enabled:
        return (
            "any client that reaches this address can read, write and delete, and traffic is not "
            "encrypted; make it an SSL listener, or bind it to 127.0.0.1"
        )
    if not is_encrypted:
        return (
            "any client that reaches this address can read, write and delete, and traffic is not "
            "encrypted; set ssl.certificate.location, ssl.key.location and ssl.ca.location "
            "('ottla certs create' creates the files), or listen on 127.0.0.1"
        )
    if tls.ca is not None:
        return (
            "any client that reaches this address can read, write and delete, because "
            "ssl.client.auth is none; remove that setting to require a certificate signed by "
            "ssl.ca.location"
        )
    return (
        "any client that reaches this address can read, write and delete; set ssl.ca.location to "
        "require a certificate signed by that authority"
    )


def _reached(address: Address) -> Address:
    """Return where a client of this machine finds what listens at an address."""
    return Address("127.0.0.1", address.port) if address.is_wildcard else address


class _Serving:
    def __init__(
        self,
        config: BrokerConfig,
        *,
        as_json: bool,
        supervised: bool,
        administrator: Administrator | None,
        log: StartupLog[str] | None,
    ) -> None:
        self._log = log
        self._config = config
        self._administrator = administrator
        self._as_json = as_json
        self._supervised = supervised
        self._stop = asyncio.Event()
        self._all_stop = False
        """Whether all brokers of the cluster stop, so that leadership cannot be transferred."""

    async def run(self) -> None:
        """Start the broker, wait until it is stopped or fails, and stop it."""
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, self._on_signal)
        if self._supervised:
            loop.add_reader(sys.stdin.fileno(), self._on_supervisor)
        broker = Broker(self._config, pages=lambda: isolated_console_of(self._config, broker))
        if not await self._start(broker):
            return
        collecting = asyncio.ensure_future(collect_after_growth())
        try:
            if self._administrator is not None:
                await asyncio.to_thread(
                    self._administrator.log_in,
                    bootstrap=str(_reached(broker.addresses.grpc)),
                    kafka_bootstrap=",".join(
                        str(_reached(address)) for address in broker.addresses.kafka.values()
                    ),
                )
            self._announce(broker.addresses, broker.certificate_defect)
            if self._log is not None:
                self._log.release(after_greeting=True)
            await self._wait(broker)
        finally:
            collecting.cancel()
            await broker.stop(hand_over=not self._all_stop)

    async def _start(self, broker: Broker) -> bool:
        """Start the broker; ``False`` if it was stopped meanwhile and has stopped."""
        starting = asyncio.ensure_future(broker.start())
        stopping = asyncio.ensure_future(self._stop.wait())
        await asyncio.wait((starting, stopping), return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        if not starting.done():
            starting.cancel()  # undoes what it has done so far
            await asyncio.wait((starting,))
            if starting.cancelled():
                return False
        starting.result()
        return True

    async def _wait(self, broker: Broker) -> None:
        failing = asyncio.ensure_future(broker.wait_failed())
        stopping = asyncio.ensure_future(self._stop.wait())
        await asyncio.wait((failing, stopping), return_when=asyncio.FIRST_COMPLETED)
        stopping.cancel()
        if failing.done():
            raise CommandError(f"the broker failed and is stopping: {failing.result()}")
        failing.cancel()

    def _on_signal(self) -> None:
        if self._stop.is_set():
            os._exit(FORCED)
        self._stop.set()
        if not self._as_json:
            say("Stopping; press Ctrl-C again to force it.")

    def _on_supervisor(self) -> None:
        if not os.read(sys.stdin.fileno(), _SUPERVISOR_BYTES):
            asyncio.get_running_loop().remove_reader(sys.stdin.fileno())
            self._all_stop = not self._stop.is_set()
            self._stop.set()

    def _announce(self, addresses: BrokerAddresses, defect: str | None) -> None:
        grpc, http = addresses.grpc, addresses.http
        directory = self._config.storage.log_dir
        kafka = next(iter(addresses.kafka.values()), None)
        if self._as_json:
            print_json(
                {
                    "status": "ready" if defect is None else "degraded",
                    "version": __version__,
                    "node_id": self._config.node.node_id,
                    "pid": os.getpid(),
                    "grpc": str(grpc),
                    "kafka": None if kafka is None else str(kafka),
                    "http": str(http),
                    "bootstrap": str(_reached(grpc)),
                    "kafka_bootstrap": "" if kafka is None else str(_reached(kafka)),
                    "schema_registry": addresses.schema_registry,
                    "data": str(directory),
                    "ephemeral": self._config.storage.ephemeral,
                }
            )
            return
        to_reach = options_to_reach([str(_reached(grpc))], self._config.tls, self._profile())
        state = "is ready." if defect is None else f"is running, but is not ready. {defect}"
        scheme = self._config.listeners.http_scheme
        kept = ", deleted on exit" if self._config.storage.ephemeral else ""
        print(
            f"Ottla {__version__}: broker {self._config.node.node_id} {state}\n\n"
            f"  gRPC  {grpc}{', TLS' if self._config.tls.enabled else ''}\n"
            f"{self._kafka(addresses)}"
            f"  HTTP  {scheme}://{http}  (/metrics, /healthz, /readyz, /syncedz)\n"
            f"  data  {directory}{kept}\n\n"
            f"{archive_line(self._config)}"
            f"{http_lines(self._config, http, addresses.schema_registry)}"
            f"Try   ottla topic create web{to_reach}\n"
            "Stop  Ctrl-C",
            flush=True,
        )

    def _profile(self) -> Path | None:
        return None if self._administrator is None else self._administrator.profile

    def _kafka(self, addresses: BrokerAddresses) -> str:
        """Say where Kafka's protocol is served, one line a listener."""
        encrypted = {one.name for one in self._config.listeners.kafka if one.is_encrypted}
        return "".join(
            f"  Kafka {address}{', TLS' if name in encrypted else ''}\n"
            for name, address in addresses.kafka.items()
        )
