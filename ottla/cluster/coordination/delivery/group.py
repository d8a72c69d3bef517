"""A share group on one leader: its settings, and its calls to the coordinator.

A group has one call to the store at a time. The changes of all its partitions that accumulate
meanwhile go into the next call, so the number of calls does not grow with the load.
"""

from collections.abc import Mapping
from typing import Final, Protocol

from ottla.cluster.coordination.delivery.context import DeliveryContext
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.errors import OttlaError, Result
from ottla.model.share_state import ShareState, ShareStateRead, ShareStateWrite

_NO_CONFIGS: Final[Mapping[str, str]] = {}


class StoreUser(Protocol):
    """One partition's part in a call.

    See :mod:`ottla.cluster.coordination.delivery.stored_state`.
    """

    @property
    def is_read(self) -> bool:
        """Whether it needs no read."""

    async def choose_start(self) -> None:
        """Find the start offset, if the next write must store one."""

    def begin_write(self) -> ShareStateWrite | None:
        """Return what to write, if anything."""

    def finish_write(self, write: ShareStateWrite, error: OttlaError | None) -> None:
        """Take the result of the write."""

    def begin_read(self) -> ShareStateRead | None:
        """Return what to read, if anything."""

    def finish_read(self, result: Result[ShareState]) -> None:
        """Take the result of the read."""


class DeliveryGroup:
    """Exists while the group has sessions or partitions here."""

    def __init__(self, group_id: str, context: DeliveryContext, tasks: TaskSupervisor) -> None:
        self.group_id: Final = group_id
        self.context: Final = context
        self.tasks: Final = tasks
        self.partition_count = 0
        self.session_count = 0
        self.settings = context.settings.of_group(_NO_CONFIGS)
        self.defaults = _NO_CONFIGS
        """Settings that a session has requested, for those that the group does not have."""
        self._configs = _NO_CONFIGS
        self._broker_settings = context.settings
        self._due: dict[StoreUser, None] = {}
        self._is_calling = False
        self.refresh_settings()

    @property
    def is_unused(self) -> bool:
        """Whether it can be forgotten."""
        return not (self.partition_count or self.session_count or self._is_calling)

    def refresh_settings(self) -> bool:
        """Take the settings from the latest metadata; return whether they have changed."""
        own = self.context.metadata.image.group_configs.get(self.group_id, _NO_CONFIGS)
        configs = {**self.defaults, **own}
        broker = self._broker_settings
        if self.context.confirmed is not None:
            broker = broker.confirmed(self.context.confirmed)
        if broker == self._broker_settings and configs == self._configs:
            return False
        self._broker_settings, self._configs = broker, configs
        self.settings = self._broker_settings.of_group(configs)
        return True

    def request_call(self, state: StoreUser) -> None:
        """Include a partition in the next call to the store."""
        self._due[state] = None
        if not self._is_calling:
            self._is_calling = True
            self.tasks.run("share state", self._call_store())

    async def _call_store(self) -> None:
        store = self.context.store
        while self._due:
            due, self._due = self._due, {}
            for state in due:
                await state.choose_start()
            unread = [state for state in due if not state.is_read]
            writes = {state: write for state in due if (write := state.begin_write()) is not None}
            if writes:
                results = await store.write(self.group_id, list(writes.values()))
                for (state, write), error in zip(writes.items(), results, strict=True):
                    state.finish_write(write, error)
            reads = {state: read for state in unread if (read := state.begin_read()) is not None}
            if reads:
                found = await store.read(self.group_id, list(reads.values()))
                for state, result in zip(reads, found, strict=True):
                    state.finish_read(result)
        self._is_calling = False
