"""The admin client for programs without an event loop."""

from collections.abc import Iterable, Iterator
from typing import Unpack

from ottla.client.admin.admin import Admin as AsyncioAdmin
from ottla.client.admin.values import MetadataChange
from ottla.client.blocking.admin_methods import AdminMethods
from ottla.client.host_process import ProcessLock
from ottla.client.loop_thread import LoopThread
from ottla.client.settings import BOOTSTRAP_DEFAULT, ConnectionOptions


class Admin(AdminMethods):
    """Administers a cluster.

    Each method behaves like the method of the same name in :class:`ottla.client.Admin`.
    """

    def __init__(
        self,
        bootstrap_servers: str | Iterable[str] = BOOTSTRAP_DEFAULT,
        **options: Unpack[ConnectionOptions],
    ) -> None:
        self._admin = AsyncioAdmin(bootstrap_servers, **options)
        super().__init__(start=self._admin.start, stop=self._admin.stop)
        self._starting = ProcessLock()

    def pause(self) -> None:
        """Disconnect until the next use, if idle. This happens automatically before a fork."""
        self._before_fork()

    def _can_restart_in_child(self) -> bool:
        return True

    def _running(self) -> LoopThread:
        with self._starting():  # a second caller waits until the client has started
            return super()._running()

    def _before_fork(self) -> None:
        """Disconnect until the next use, unless another thread waits for an answer."""
        thread = self._thread
        if thread is None or self._is_stopped or self._callers:
            return
        self._thread = None
        thread.call(self._admin.stop())
        thread.release()

    def watch_metadata(self, topics: Iterable[str] | None = None) -> Iterator[MetadataChange]:
        """Yield the brokers and topics, then every change; blocks until the next one."""
        changes = self._call_nowait(self._admin.watch_metadata, topics)
        try:
            while True:
                yield self._call(changes.__anext__)
        finally:
            if not self._is_stopped:
                self._call(changes.aclose)
