"""Keeps clients safe when their process forks.

gRPC does not survive a fork while it is in use: the child inherits its memory and locks, but none
of its threads. This affects servers that load an application and then fork their workers, such as
gunicorn with ``--preload`` and Celery, and jobs that use ``multiprocessing``.

So an idle blocking client disconnects just before a fork, and reconnects at its next use, in the
parent or the child. Consumers, workers, producers with unsent records and asyncio clients stay
connected and keep working in the parent. In the child, gRPC is then unusable, and nothing of it is
touched again. Producers, admin clients and new consumers connect with
:mod:`ottla.client.sockets` instead; the others raise an error that explains why they cannot.

gRPC has *fork handlers* of its own, which start new threads in the child. With open connections,
those threads often crash the child, and can write to the parent's sockets. So the first connection
starts gRPC without them. The choice holds for the whole process, and other users of gRPC may depend
on the handlers. Therefore they stay if the application has chosen, or if it uses gRPC too and
Ottla's clients all disconnect anyway.
"""

import gc
import logging
import os
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import ModuleType
from typing import Any, Final, Protocol
from weakref import WeakSet

from ottla.client import grpc_process, host_process
from ottla.client.errors import ClientClosedError
from ottla.client.loop_thread import LoopThread
from ottla.common.runtime.private_names import require_private_names

HANDLERS_VARIABLE: Final = "GRPC_ENABLE_FORK_SUPPORT"
"""Its value when gRPC first starts holds for the life of the process."""

GRPC_END_TIMEOUT_S: Final = 15
"""How long a fork waits for gRPC's threads. They usually end within milliseconds, but they outlive
a channel until its attempt to connect has timed out.
"""

_POLL_INTERVAL_S: Final = 0.002

_log = logging.getLogger(__name__)


class Forkable(Protocol):
    """A blocking client that has been started."""

    def _before_fork(self) -> None:
        """Disconnect until the next use, if nothing is under way."""

    def _can_restart_in_child(self) -> bool:
        """Return whether the child of a fork can use the client with new connections."""

    def _after_fork(self, refusal: ClientClosedError | None) -> None:
        """Forget threads that were left in the parent; with a ``refusal``, raise it from now on."""


class SessionOwner(Protocol):
    """An asyncio client. Without a session, it calls :func:`check_usable`."""

    _session: Any


@dataclass(slots=True)
class _State:
    """Of this process."""

    has_handlers: bool | None = None
    """Whether gRPC's fork handlers may run; ``None`` until the first connection."""
    stays_connected: bool = False
    is_warned: bool = False
    is_grpc_used: bool = False
    """Since the last fork that it had ended before."""
    is_grpc_left: bool = False
    """Whether gRPC, without its handlers, was still running just before the latest fork."""
    ports: set[int] = field(default_factory=set)
    refusal: ClientClosedError | None = None
    """There is one if gRPC was in use when this process was forked."""


started: Final[WeakSet[Forkable]] = WeakSet()
"""Blocking clients that were used and not stopped."""

session_owners: Final[WeakSet[SessionOwner]] = WeakSet()
"""Clients that lose their session in the child of a fork."""

_state: Final = _State()
_starting: Final = threading.Lock()
_connected: Final[WeakSet[object]] = WeakSet()
_lasting: Final[WeakSet[object]] = WeakSet()
"""Those that stay connected through a fork. Beside one, no other client gains by disconnecting."""


def expect_lasting_connection() -> None:
    """Note that this process has a client that cannot disconnect for a fork."""
    _state.stays_connected = True


@contextmanager
def connecting(owner: object, port: int, *, is_lasting: bool) -> Iterator[None]:
    """Open a channel in this block; ``owner`` has it until :func:`disconnected`.

    Raises :exc:`ClientClosedError` if gRPC cannot be used in this process.
    """
    check_usable()
    _state.is_grpc_used = True
    _state.ports.add(port)
    _connected.add(owner)
    if is_lasting:
        _lasting.add(owner)
    with _starting:
        if _state.has_handlers is not None:
            yield
        elif (chosen := os.environ.get(HANDLERS_VARIABLE)) or _must_keep_handlers():
            _state.has_handlers = (chosen or "").lower() not in {"0", "false", "no"}
            yield
        else:
            require_private_names("grpcio for clients that survive a fork")
            _state.has_handlers = False
            with grpc_process.starting_with(HANDLERS_VARIABLE, "0"):
                yield


def disconnected(owner: object) -> None:
    """Note that ``owner`` has no channels any more."""
    _connected.discard(owner)
    _lasting.discard(owner)


def check_usable() -> None:
    """Raise :exc:`ClientClosedError` if gRPC was in use when this process was forked."""
    host_process.notice_fork()
    if _state.refusal is not None:
        raise _state.refusal.with_traceback(None)


def _must_keep_handlers() -> bool:
    if not grpc_process.is_visible() or grpc_process.has_threads():
        return True
    return LoopThread.is_current() and not _state.stays_connected and _has_other_grpc_users()


def _has_other_grpc_users() -> bool:
    grpc = sys.modules["grpc"]
    return any(
        type(module) is ModuleType
        and vars(module).get("grpc") is grpc
        and not name.startswith(("ottla.", "grpc"))
        for name, module in sys.modules.copy().items()
    )


def _before() -> None:
    if not host_process.suits_grpc():
        return  # sockets need no preparation
    if LoopThread.is_current():
        return  # it would wait for itself
    LoopThread.hold()
    if not _lasting:
        for client in list(started):
            client._before_fork()  # noqa: SLF001 -- a hook that is not for applications
    if _state.is_grpc_used and not _connected:
        _state.is_grpc_used = False
        _end_grpc()
    if not _connected:
        _state.is_grpc_left = _state.has_handlers is False and grpc_process.has_threads()
    elif _state.has_handlers and not _state.is_warned:
        _state.is_warned = True
        _log.warning(
            "this process forks while an Ottla client is connected, and gRPC's fork handlers can "
            "crash the child; start the program with %s=0, or use multiprocessing's 'spawn'",
            HANDLERS_VARIABLE,
        )


def _end_grpc() -> None:
    gc.collect()  # What has ended refers to each other in circles, and to gRPC.
    deadline_s = time.monotonic() + GRPC_END_TIMEOUT_S
    while _state.has_handlers is False and grpc_process.has_threads() and not _connected:
        if time.monotonic() > deadline_s:
            return
        time.sleep(_POLL_INTERVAL_S)


def _in_parent() -> None:
    LoopThread.let_go()


def _in_child() -> None:
    refusal = ClientClosedError(_LEFT_RUNNING if _state.is_grpc_left else _IN_USE)
    # Freeing what refers to gRPC would wait for its threads.
    inherited: list[object] = [*_connected]
    if _connected or _state.is_grpc_left or _state.is_grpc_used:
        _state.refusal, host_process.state.has_lost_grpc = refusal, True
        inherited += [refusal, *started]
        if not _state.has_handlers:
            grpc_process.drop_connections(_state.ports)
    for owner in list(session_owners):
        inherited += filter(None, [owner._session])  # noqa: SLF001
        owner._session = None  # noqa: SLF001
    host_process.keep_forever(*inherited)
    LoopThread.forget()
    for client in list(started):
        client._after_fork(None if client._can_restart_in_child() else refusal)  # noqa: SLF001
    started.clear()
    _connected.clear()
    _state.is_grpc_left = False


_IN_USE: Final = (
    "this process was forked while an Ottla client was connected, and only its parent can use it; "
    "stop the client before the fork, create clients only in the child process (gunicorn: "
    "post_fork, Celery: worker_process_init), or use multiprocessing's 'spawn' or 'forkserver'"
)
_LEFT_RUNNING: Final = (
    "this process was forked while gRPC was running without its fork handlers; close the other "
    "gRPC channels before the fork, or import their library before the first use of Ottla"
)

host_process.after_fork.append(_in_child)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before, after_in_parent=_in_parent)
