"""``ottla up`` with several brokers: starts, supervises and stops their processes.

The brokers are ``ottla broker`` processes under a :class:`~ottla.cli.server.supervisor.Supervisor`.
On Linux they begin as forks of this process (:mod:`ottla.cli.server.forked_child`).
"""

import asyncio
import contextlib
import signal
import sys
from collections.abc import Callable, Coroutine, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, BinaryIO, Final, cast

from ottla import __version__
from ottla.cli.connection import options_to_reach
from ottla.cli.failure import INTERRUPTED, CommandError
from ottla.cli.main import run as run_command
from ottla.cli.output import print_json, say
from ottla.cli.server.archive import archive_line
from ottla.cli.server.broker_count import BROKERS_DEFAULT, brokers_for, usable_cores
from ottla.cli.server.child_output import ChildOutput
from ottla.cli.server.console import http_lines
from ottla.cli.server.forked_child import ForkedChild, fork_with_pipes, import_broker
from ottla.cli.server.local_cluster_plan import ClusterPlan, PlannedBroker
from ottla.cli.server.options import Sources
from ottla.cli.server.startup_log import StartupLog
from ottla.cli.server.supervisor import Child, Document, Supervisor
from ottla.model.limits import REPLICAS_FOR_FAILOVER

if TYPE_CHECKING:
    from ottla.cli.server.secure import Administrator

_FORKS: Final = sys.platform == "linux"
# -P: a directory named ottla where the user stands is none of ours.
_OTTLA: Final = (sys.executable, "-P", "-m", "ottla")
_ANNOUNCED: Final = ("node_id", "grpc", "kafka", "http", "schema_registry", "pid", "data")


def run_cluster(
    plan: ClusterPlan,
    sources: Sources,
    *,
    restart: bool,
    as_json: bool,
    administrator: Administrator | None = None,
) -> int:
    """Run all brokers until stopped; return the exit status. In a fork, that of its broker.

    An ``administrator`` gets its password before the cluster is said to be ready.

    Raises :exc:`~ottla.cli.failure.CommandError` if one of them cannot start.
    """

    async def run(children: Sequence[Child]) -> int:
        cluster = _Cluster(
            plan, children, restart=restart, as_json=as_json, administrator=administrator
        )
        return await cluster.run()

    brokers = {_name(each): broker_arguments(each.settings, sources) for each in plan.brokers}
    return supervise(brokers, run)


def supervise(
    brokers: Mapping[str, Sequence[str]],
    run: Callable[[Sequence[Child]], Coroutine[object, None, int]],
) -> int:
    """Prepare a child for each broker's arguments, and return the status of ``run`` with them.

    In a fork, return that of its broker. ``run`` must call :func:`take_stop_signals`.
    """
    signal.pthread_sigmask(signal.SIG_BLOCK, _stop_signals())  # until the event loop takes them
    if _FORKS:
        import_broker()
    if signal.sigpending() & _stop_signals():
        return 0
    children: list[Child] = []
    for name, arguments in brokers.items():
        forked = None
        if _FORKS and (forked := _fork(name, children)) is None:
            return run_command(arguments)
        children.append(Child(name=name, command=[*_OTTLA, *arguments], forked=forked))
    return asyncio.run(run(children))


def take_stop_signals(handle: Callable[[], None]) -> None:
    """Call ``handle`` on the running event loop for each signal that asks for a stop."""
    for number in _stop_signals():
        asyncio.get_running_loop().add_signal_handler(number, handle)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _stop_signals())


def _stop_signals() -> set[signal.Signals]:
    # A script that starts this in the background ignores SIGINT on its behalf, and may send it
    # nevertheless to stop the cluster. nohup ignores SIGHUP so that it outlives the terminal.
    numbers = {signal.SIGINT, signal.SIGTERM}
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
        numbers.add(signal.SIGHUP)
    return numbers


def _fork(name: str, earlier: Sequence[Child]) -> ForkedChild | None:
    """Return ``None`` in the fork."""
    from setproctitle import setproctitle  # noqa: PLC0415 -- installed only where forks are made

    siblings = [child.forked for child in earlier if child.forked is not None]
    try:
        forked = fork_with_pipes(siblings)
    except OSError as error:
        for sibling in siblings:
            sibling.discard()
        raise CommandError(
            f"{name} did not start: {error.strerror}; raise the limits that 'ulimit -a' shows, "
            "or start fewer --brokers"
        ) from error
    if forked is None:
        setproctitle(f"ottla {name}")
    return forked


class _Cluster:
    def __init__(
        self,
        plan: ClusterPlan,
        children: Sequence[Child],
        *,
        restart: bool,
        as_json: bool,
        administrator: Administrator | None,
    ) -> None:
        self._plan = plan
        self._administrator = administrator
        self._as_json = as_json
        self._stop_signals = 0
        self._log = StartupLog(sys.stderr.buffer)
        if as_json:
            self._log.release()
        output = ChildOutput(cast("BinaryIO", self._log), [child.name for child in children])
        self._supervisor = Supervisor(children, show=output.show, say=output.say, restart=restart)

    async def run(self) -> int:
        take_stop_signals(self._on_signal)
        try:
            status = await self._supervisor.run(self._announce)
        finally:
            self._log.release()
        return INTERRUPTED if self._stop_signals > 1 else status

    def _on_signal(self) -> None:
        self._stop_signals += 1
        if self._stop_signals > 1:
            self._supervisor.kill()
            return
        self._supervisor.stop()
        if not self._as_json:
            with contextlib.suppress(OSError):  # the terminal may be gone
                say("Stopping; press Ctrl-C again to force it.")

    def _announce(self, ready: Mapping[str, Document]) -> None:
        profile = None
        if self._administrator is not None:
            profile = self._administrator.profile
            self._administrator.log_in(
                bootstrap=self._plan.bootstrap, kafka_bootstrap=self._plan.kafka_bootstrap
            )
        is_ready = all(each.get("status") != "degraded" for each in ready.values())
        registry = cast("str | None", ready[_name(self._plan.brokers[0])].get("schema_registry"))
        if self._as_json:
            print_json(
                {
                    "status": "ready" if is_ready else "degraded",
                    "version": __version__,
                    "brokers": [
                        {key: ready[_name(broker)][key] for key in _ANNOUNCED}
                        for broker in self._plan.brokers
                    ],
                    "bootstrap": self._plan.bootstrap,
                    "kafka_bootstrap": self._plan.kafka_bootstrap,
                    "schema_registry": registry,
                    "ephemeral": self._plan.common.storage.ephemeral,
                }
            )
            return
        text = summary(
            self._plan, profile, cores=usable_cores(), is_ready=is_ready, registry=registry
        )
        print(text, flush=True)
        self._log.release(after_greeting=True)


def summary(
    plan: ClusterPlan,
    profile: Path | None = None,
    *,
    cores: int = 1,
    is_ready: bool = True,
    registry: str | None = None,
) -> str:
    """Say where everything is, and what to do next."""
    tls = ", TLS" if plan.common.tls.enabled else ""
    kept = ", deleted on exit" if plan.common.storage.ephemeral else ""
    rows = [
        (
            f"gRPC  {broker.grpc}{tls}",
            _kafka(plan, broker),
            f"HTTP  {plan.common.listeners.http_scheme}://{broker.http}",
            f"data  {broker.log_dir}",
        )
        for broker in plan.brokers
    ]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    listing = "\n".join(
        f"  broker {broker.node_id}  "
        + "  ".join(f"{cell:<{width}}" for cell, width in zip(row, widths, strict=True)).rstrip()
        + kept
        for broker, row in zip(plan.brokers, rows, strict=True)
    )
    reached = [str(broker.reached) for broker in plan.brokers]
    state = (
        "are ready"
        if is_ready
        else "are running, but some have a defective certificate (see the log)"
    )
    options = options_to_reach(reached, plan.common.tls, profile)
    login = f"Login admin, with the password in {profile}\n" if profile else ""
    can_grow = len(plan.voters) < REPLICAS_FOR_FAILOVER <= len(plan.brokers)
    grow = "Grow  ottla cluster grow" + options + "\n" if can_grow else ""
    return (
        f"Ottla {__version__}: {len(plan.brokers)} brokers {state}.\n\n{listing}\n\n"
        f"{archive_line(plan.common)}"
        f"{http_lines(plan.common, plan.brokers[0].http, registry)}"
        f"{login}"
        f"Try   ottla topic create web{options}\n"
        f"{grow}{_unused_cores(plan, cores)}"
        "Stop  Ctrl-C"
    )


def _unused_cores(plan: ClusterPlan, cores: int) -> str:
    wanted = brokers_for(cores, data=plan.brokers[0].log_dir.parent)
    if wanted <= max(len(plan.brokers), BROKERS_DEFAULT) or cores < wanted:
        return ""
    return f"More  a broker uses about one of these {cores} cores; --brokers auto starts {wanted}\n"


def _kafka(plan: ClusterPlan, broker: PlannedBroker) -> str:
    encrypted = {listener.name for listener in plan.common.listeners.kafka if listener.is_encrypted}
    listeners = [
        f"{address}{', TLS' if name in encrypted else ''}" for name, address in broker.kafka.items()
    ]
    return f"Kafka  {'; '.join(listeners) or 'off'}"


def _name(broker: PlannedBroker) -> str:
    return f"broker-{broker.node_id}"


def broker_arguments(settings: Mapping[str, str], sources: Sources) -> list[str]:
    """Return the arguments of a supervised broker, whose ``settings`` outrank the sources."""
    arguments = ["broker", "--json", "--supervised"]
    if sources.config_file is not None:
        arguments += ["--config", str(sources.config_file)]
    for found in sources.settings:
        arguments += ["--set", f"{found.key}={found.text}"]
    for key, value in settings.items():
        arguments += ["--set", f"{key}={value}"]
    return arguments
