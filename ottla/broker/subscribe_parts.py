"""Wires a broker's subscriptions, and the relay that serves those of all brokers."""

import asyncio
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor

from ottla.broker.control_wiring import ControlParts
from ottla.cluster.api.gate import Gate
from ottla.cluster.api.services import Services
from ottla.cluster.rpc.subscription_relay import RelayLinks
from ottla.cluster.serving.subscribe.decoding import Decoder
from ottla.cluster.serving.subscribe.feeds import Feeds
from ottla.cluster.serving.subscribe.leaves import LeaveForwarding
from ottla.cluster.serving.subscribe.ledger import LedgerBudget
from ottla.cluster.serving.subscribe.peers import Peers
from ottla.cluster.serving.subscribe.queue_setup import QueueSetup
from ottla.cluster.serving.subscribe.relay import Handlers, RelaySession
from ottla.cluster.serving.subscribe.relay_groups import GroupRelay
from ottla.cluster.serving.subscribe.service import BrokerSubscribeService, Host
from ottla.cluster.serving.subscribe.subscription import Shared
from ottla.common.config.addresses import Address
from ottla.common.config.brokers.group_settings import GroupSettings
from ottla.common.runtime.memory import memory_budget
from ottla.common.runtime.tasks import TaskSupervisor
from ottla.model.image import BrokerImage
from ottla.model.replacing import replace


class _Tasks(TaskSupervisor):
    """The tasks of all subscriptions; they end together, and a bug in one stops the broker."""

    def __init__(self) -> None:
        super().__init__(self._fail)
        self._errors: list[BaseException] = []
        self._failed = asyncio.Event()
        self._has_stopped = False

    def _fail(self, _name: str, error: BaseException) -> None:
        self._errors.append(error)
        self._failed.set()

    def run(self, name: str, work: Coroutine[object, object, None]) -> asyncio.Task[None]:
        task = super().run(name, work)
        if self._has_stopped:
            task.cancel()
        return task

    async def supervise(self) -> None:
        try:
            await self._failed.wait()
            raise self._errors[0]
        finally:
            self._has_stopped = True
            for task in self._tasks:
                task.cancel()


class SubscribeParts:
    """Made with the broker's other parts, and completed when its services exist."""

    def __init__(
        self, control: ControlParts, readers: Executor, address_of: Callable[[BrokerImage], Address]
    ) -> None:
        self._control = control
        self._readers = readers
        self._tasks = _Tasks()
        self.queues = QueueSetup(control.metadata)
        self._new_session: Callable[[], RelaySession]
        self.service: BrokerSubscribeService
        self.peers: Peers
        self.other_handlers: Handlers = {}
        """The calls that the relay serves for other services."""
        self.links = RelayLinks(
            control.broker_id,
            control.metadata,
            control.channels,
            address_of,
            tasks=self._tasks,
            new_session=lambda: self._new_session(),  # noqa: PLW0108 -- it does not exist yet
        )

    def add_to(self, services: Services, gate: Gate, settings: GroupSettings) -> Services:
        """Add the service to ``services``, which must not apply the caller's rights."""
        control, tasks = self._control, self._tasks
        clock = control.surroundings.clock
        self.peers = peers = Peers(control.metadata, services.groups, self.links.link_to, clock)
        decoder = Decoder(self._readers)
        feeds = Feeds(peers, decoder, tasks, clock, bytes_max=memory_budget().subscription_bytes)
        host = Host(
            broker_id=control.broker_id,
            metadata=control.metadata,
            catch_up=control.catch_up,
            access=services.access,
            gate=gate,
            lease=control.lease,
            random=control.surroundings.random,
        )
        self.service = service = BrokerSubscribeService(
            host,
            lambda ended: Shared(
                metadata=control.metadata,
                peers=peers,
                feeds=feeds,
                decoder=decoder,
                tasks=tasks,
                clock=clock,
                quotas=services.quotas,
                queues=self.queues,
                ledgers=LedgerBudget(memory_budget().ledger_runs),
                ended=ended,
            ),
        )
        groups = GroupRelay(services.groups, control.metadata, settings)
        self._new_session = lambda: RelaySession(
            services, groups, gate, service.handlers | self.other_handlers
        )
        forwarding = LeaveForwarding(services.groups, peers, control.broker_id)
        return replace(services, subscribe=service, groups=forwarding)

    async def run(self) -> None:
        """Supervise until cancelled."""
        await self._tasks.supervise()
