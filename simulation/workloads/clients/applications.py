"""Simulated clients that run as one coroutine, and the applications that restart them.

A broker may respond to a client's request, reject it, or not respond; in the last case the request
may still be served, even much later. An *application* runs one client after another. Each client is
killed, shuts down cleanly, or hangs until a successor is started, and then competes with it.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from ottla.cluster.api.services import Services
from ottla.model.errors import OttlaError, RetriableError
from ottla.model.ids import BrokerId
from simulation.loop import SimulatedLoop
from simulation.machines.network import ClientCall, Network
from simulation.workloads.clients.conversation import Ask
from simulation.workloads.clients.producers_consumers import (
    CALL_TIMEOUT_MS,
    RETRY_MAX_MS,
    RETRY_MIN_MS,
    Client,
)
from simulation.world import Action, World

LOST_ANSWERS: Final = 1 / 50
"""How often the answer to a client is lost."""

LIFE_MS: Final = (300, 5_000)
HANG_MS: Final = (50, 3_000)
ABSENCE_MS: Final = (1, 1_500)
LOOK_MS: Final = (50, 200)
"""How soon a client is replaced that has ended by itself."""


class Coordinator:
    """The broker that coordinates one group, or one transactional id, as a client knows it."""

    def __init__(
        self, client: CoroutineClient, find: Callable[[Services], Awaitable[object]]
    ) -> None:
        """Look for it by asking ``find`` of any broker."""
        self._client = client
        self._find = find
        self._broker: BrokerId | None = None

    async def ask(self, of: Callable[[Services], Awaitable[object]]) -> object | None:
        """Ask once; an error after which to try again, and ``None``, are answers, too."""
        if self._broker is None:
            found = await self._client.ask(self._client.any_broker(), Ask(self._find))
            if not isinstance(found, int):
                return found
            self._broker = BrokerId(found)
        answer = await self._client.ask(self._broker, Ask(of))
        if answer is None or isinstance(answer, RetriableError):
            self._broker = None
        return answer


class CoroutineClient(Client):
    """A client that does what :meth:`live` says."""

    lost_answers = LOST_ANSWERS

    def __init__(self, world: World, network: Network, number: int, brokers: list[int]) -> None:
        """Be able to reach ``brokers``."""
        super().__init__(world, network, number, brokers)
        self._loop = SimulatedLoop(self)
        self.ending = False
        """Setting this to true makes the client end in good order."""
        self.has_ended = False
        self._unanswered: list[ClientCall] = []

    @property
    def has_stray_calls(self) -> bool:
        """Whether a request that it has given up may still be served. No real client knows."""
        self._unanswered = [call for call in self._unanswered if call.may_take_effect]
        return bool(self._unanswered)

    async def live(self) -> None:
        """Work until :attr:`ending`, or until it cannot go on."""
        raise NotImplementedError

    def start(self) -> None:
        """Begin."""
        self.note("starts")
        self.perform(lambda: self._loop.create_task(self.live()).add_done_callback(self._ended))

    def _ended(self, life: asyncio.Task[None]) -> None:
        self.has_ended = True
        if not life.cancelled() and (error := life.exception()) is not None:
            raise error

    def perform(self, action: Action) -> None:
        """Do something on the client's loop."""
        self._loop.turn(action)

    def die(self) -> None:
        """Be no more."""
        super().die()
        self._loop.close()

    def any_broker(self) -> BrokerId:
        """Return one of the brokers."""
        return BrokerId(self.world.random.choice(self._brokers))

    @property
    def call_timeout_ms(self) -> int:
        """How long the next call waits for its response."""
        return CALL_TIMEOUT_MS

    async def ask(self, broker: int, request: object) -> object | None:
        """Return the answer of a broker; ``None``: there was none, and may be no request."""
        answered: asyncio.Future[object | None] = self._loop.create_future()

        def replied(answer: object | None) -> None:
            if not answered.done():
                answered.set_result(None if self.world.chance(self.lost_answers) else answer)

        call = self._network.call(
            self, broker, request, replied=replied, timeout_ms=self.call_timeout_ms
        )
        answer = await answered
        if answer is None:
            self._unanswered.append(call)
        return answer

    async def insist(self, ask: Callable[[], Awaitable[object | None]]) -> object:
        """Ask until the answer is none after which to try again; raise it if it is an error."""
        while True:
            answer = await ask()
            if isinstance(answer, OttlaError) and not isinstance(answer, RetriableError):
                raise answer
            if answer is not None and not isinstance(answer, RetriableError):
                return answer
            await self.wait(RETRY_MIN_MS, RETRY_MAX_MS)

    async def wait(self, least_ms: int, most_ms: int) -> None:
        """Let some time pass."""
        await asyncio.sleep(self.world.between(least_ms, most_ms) / 1000)


class Application:
    """One client after another."""

    def __init__(
        self, world: World, new_client: Callable[[], CoroutineClient], *, is_safe: bool = False
    ) -> None:
        """Make clients by ``new_client``; with ``is_safe``, none of them is killed or hangs."""
        self._world = world
        self._new_client = new_client
        self._latest: CoroutineClient | None = None
        self.clients: list[CoroutineClient] = []
        """The live clients; one that hung for long has a successor besides."""
        self._is_safe = is_safe
        self._is_over = False

    def start(self) -> None:
        """Start a client, and let it come to an end some day."""
        self._latest = client = self._new_client()
        self.clients.append(client)
        client.start()
        self._look_later(client)

    def heal(self) -> None:
        """Let clients that hang go on, and disturb none from now on."""
        self._is_safe = True
        for client in self.clients:
            _resume(client)

    def end(self) -> None:
        """Let clients finish what they do, and start no others."""
        self._is_over = True
        for client in self.clients:
            client.ending = True

    def close(self) -> None:
        """Leave nothing behind that runs."""
        for client in self.clients:
            client.die()

    @property
    def has_ended(self) -> bool:
        """Whether all that :meth:`end` waits for is done."""
        return self._is_over and not self.clients

    def _look_later(self, client: CoroutineClient) -> None:
        bounds = LOOK_MS if self._is_safe or client.ending else LIFE_MS
        self._world.after(self._world.between(*bounds), "client's fate", lambda: self._look(client))

    def _look(self, client: CoroutineClient) -> None:
        """Kill a client, let it end or hang; or replace one that has ended."""
        if client.has_ended:
            self._bury(client)
        elif self._is_safe or client.paused or client.ending:
            self._look_later(client)
        else:
            self._hurt(client)

    def _hurt(self, client: CoroutineClient) -> None:
        match self._world.between(0, 3):
            case 0:
                client.note("is to end")
                client.ending = True
                self._look_later(client)
            case 1:
                self._world.counts["clients that hang"] += 1
                client.note("hangs")
                client.pause()
                hangs_ms = self._world.between(*HANG_MS)
                self._world.after(hangs_ms, "client goes on", lambda: _resume(client))
                if client is self._latest and self._world.chance(1 / 2):
                    self._replace()
                self._look_later(client)
            case _:
                self._world.counts["killed clients"] += 1
                self._bury(client)

    def _bury(self, client: CoroutineClient) -> None:
        client.note("is gone")
        client.die()
        self.clients.remove(client)
        if client is self._latest:
            self._replace()

    def _replace(self) -> None:
        def start() -> None:
            if not self._is_over:
                self.start()

        self._latest = None
        self._world.after(self._world.between(*ABSENCE_MS), "client", start)


def _resume(client: CoroutineClient) -> None:
    if client.alive and client.paused:
        client.note("goes on")
        client.resume()
