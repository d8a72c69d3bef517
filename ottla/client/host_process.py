"""What the application's server has done to this process: forks, greenlets, disabled threads.

Nothing here is decided at import, because gunicorn can load an application first, then fork, and
then apply gevent's patches. uWSGI forks without Python's hooks, so clients call :func:`notice_fork`
before they use a connection or a thread.
"""

import _thread
import gc
import os
import select
import sys
import threading
from collections.abc import Callable
from importlib import import_module
from types import ModuleType
from typing import Final

from ottla.client.clock import monotonic_ms


class ProcessLock:
    """A reentrant lock that each process creates at its first use, and so after any patches."""

    def __init__(self) -> None:
        self._by_pid: dict[int, threading.RLock] = {}

    def __call__(self) -> threading.RLock:
        pid = os.getpid()
        return self._by_pid.get(pid) or self._by_pid.setdefault(pid, threading.RLock())


class _State:
    pid = os.getpid()
    forked_ms = float("-inf")
    """When this process noticed that it is a fork."""
    has_lost_grpc = False
    """Whether it was forked while gRPC was running."""


state: Final = _State()

after_fork: Final[list[Callable[[], None]]] = []
"""Called in the child of a fork, at the latest by its first :func:`notice_fork`."""

_noticing: Final = ProcessLock()


def notice_fork() -> None:
    """Call the functions of :data:`after_fork`, if this is a new process."""
    if state.pid != os.getpid():
        with _noticing():
            if state.pid != os.getpid():
                for function in after_fork:
                    function()
                state.forked_ms, state.pid = monotonic_ms(), os.getpid()


def keep_forever(*inherited: object) -> None:
    """Keep a parent's objects from being finalized in its child, even at exit."""
    if inherited:
        cycle: list[object] = [inherited]
        cycle.append(cycle)
        gc.freeze()


def green_library() -> str | None:
    """Return ``gevent`` or ``eventlet``, if it has replaced threads or sockets."""
    patched = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
    if patched and (patched("threading") or patched("socket")):
        return "gevent"
    patched = getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None)
    if patched and (patched("thread") or patched("socket")):
        return "eventlet"
    return None


def waiting_modules() -> tuple[ModuleType, ModuleType]:
    """Return the versions of ``select`` and ``_thread`` whose waits let other requests run."""
    if (library := green_library()) is None:
        return select, _thread
    package = "gevent" if library == "gevent" else "eventlet.green"
    return import_module(f"{package}.select"), import_module(f"{package}.thread")


def suits_grpc() -> bool:
    """Return whether the library grpcio, with its native threads, is safe in this process."""
    return not (state.has_lost_grpc or green_library() or _uwsgi())


def allows_threads() -> bool:
    """Return whether a background thread would run, and do no harm.

    A process that uWSGI forks while another thread has Python's global lock never gets that lock.
    """
    if (uwsgi := _uwsgi()) is None:
        return True
    return bool(uwsgi.worker_id() or uwsgi.mule_id())


def _uwsgi() -> ModuleType | None:
    module = sys.modules.get("uwsgi")
    return module if hasattr(module, "worker_id") else None


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=notice_fork)
