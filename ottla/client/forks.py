"""Keeps clients safe when their process forks.

gRPC does not survive a fork while it is in use: the child inherits its memory and locks, but none
of its threads. This affects servers that load an application and then fork their workers, such as
gunicorn with ``--preload`` and Celery.

So an idle blocking client disconnects just before a fork, and reconnects at its next use, in the
parent or the child. Consumers, producers with unsent records and asyncio clients stay connected and
keep working in the parent. In the child, gRPC is then unusable, so these and all other clients
raise an error that explains why.
"""

from __future__ import annotations

import gc
import os
from dataclasses import dataclass
from typing import Final, Protocol
from weakref import WeakSet

from ottla.client.errors import ClientClosedError
from ottla.client.loop_thread import LoopThread


class Forkable(Protocol):
    """A client that has been started."""

    def _before_fork(self) -> None:
        """Disconnect until the next use, if nothing is under way."""

    def _after_fork(self, refusal: ClientClosedError | None) -> None:
        """Forget threads that were left in the parent; with a ``refusal``, raise it from now on."""


@dataclass(slots=True)
class _State:
    """Of this process."""

    is_grpc_used: bool = False
    """Since the last fork that it had ended before."""
    refusal: ClientClosedError | None = None
    """There is one if gRPC was in use when this process was forked."""


started: Final[WeakSet[Forkable]] = WeakSet()
"""Blocking clients that were used and not stopped."""

_state: Final = _State()
_connected: Final[WeakSet[object]] = WeakSet()


def connects(owner: object) -> None:
    """Note that ``owner`` has gRPC channels, until :func:`disconnected`.

    Raises :exc:`ClientClosedError` if gRPC cannot be used in this process.
    """
    check_usable()
    _state.is_grpc_used = True
    _connected.add(owner)


def disconnected(owner: object) -> None:
    """Note that ``owner`` has none any more."""
    _connected.discard(owner)


def check_usable() -> None:
    """Raise :exc:`ClientClosedError` if gRPC was in use when this process was forked."""
    if _state.refusal is not None:
        raise _state.refusal.with_traceback(None)


def _before() -> None:
    if LoopThread.is_current():
        return  # it would wait for itself
    LoopThread.hold()
    for client in list(started):
        client._before_fork()  # noqa: SLF001 -- a hook that is not for applications
    if _state.is_grpc_used and not _connected:
        # What has ended refers to each other in circles, and to gRPC, which ends with the last.
        gc.collect()
        _state.is_grpc_used = False


def _in_parent() -> None:
    LoopThread.let_go()


def _in_child() -> None:
    LoopThread.forget()
    if _connected:
        _state.refusal = ClientClosedError(
            "this process was forked while an Ottla client was connected, and gRPC does not "
            "survive that; stop the client before the fork, or create clients only in the child "
            "process (gunicorn: post_fork, Celery: worker_process_init)"
        )
    for client in list(started):
        client._after_fork(_state.refusal)  # noqa: SLF001
    started.clear()
    _connected.clear()


os.register_at_fork(before=_before, after_in_parent=_in_parent, after_in_child=_in_child)
