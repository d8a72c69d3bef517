"""An object store in memory that delays calls, fails, loses responses and completes writes late.

A call takes effect at one moment between its request and its response. A *late* write fails for its
caller, and takes effect afterwards, even if the caller has died or was deposed meanwhile.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from random import Random
from typing import Final

from msgspec import Struct

from ottla.common.runtime.objects import (
    Content,
    ObjectDeniedError,
    ObjectMissingError,
    ObjectStore,
    StoredObject,
    StoreError,
    StoreRejectedError,
    StoreUnavailableError,
    checked_name,
    delete_each,
    pieces_of,
)
from ottla.common.runtime.threaded_store import AwaitedStore
from simulation.machines.process import WALL_START_MS
from simulation.world import World

LOCATION: Final = "s3://simulated"
_WRITES: Final = frozenset({"put", "create", "delete"})


class StoreFaults(Struct, frozen=True, kw_only=True):
    """The probability of each fault per call. The defaults describe a healthy store."""

    delay_ms: tuple[int, int] = (0, 0)
    """Of a request, and again of its response."""
    fails: float = 0
    loses_response: float = 0
    completes_late: float = 0
    hangs: float = 0
    """The call ends only at its deadline."""
    late_ms: tuple[int, int] = (100, 5_000)

    @classmethod
    def drawn(cls, random: Random) -> StoreFaults:
        """Return a random mixture."""
        rate = partial(random.choice, (0, 0.02, 0.1))
        return cls(
            delay_ms=(1, random.choice((2, 20, 200))),
            fails=rate(),
            loses_response=rate(),
            completes_late=rate(),
            hangs=rate() / 10,
        )


class SimulatedStore:
    """The store itself, which outlives its clients; a :class:`BlockingStore` without delays."""

    location: Final = LOCATION

    def __init__(self, seed: int = 0, world: World | None = None) -> None:
        """Without a world, time is :attr:`now_ms`, and late writes wait for a call."""
        self.objects: dict[str, bytes] = {}
        self.faults = StoreFaults()
        self.is_down = False
        self.rejects = False
        self.denied: set[str] = set()
        """Objects that are listed, but cannot be read, replaced or deleted."""
        self.originals: dict[str, bytes] = {}
        """The contents of all objects that were ever lost, damaged or denied."""
        self.before_call: Callable[[str, str], None] = lambda _kind, _name: None
        self.calls: Counter[str] = Counter()
        self.now_ms = 0
        self.random: Final = Random(seed)  # noqa: S311 -- a seed must give the same again
        self.is_abandoned = False
        """Whether the caller of the current call no longer waits for it."""
        self._world = world
        self._modified_ms: dict[str, int] = {}
        self._late: list[Callable[[], object]] = []

    @classmethod
    def of(cls, world: World) -> SimulatedStore:
        """Return a store on the world's time."""
        return cls(world.random.getrandbits(32), world)

    def client(self) -> ObjectStore:
        """Return a client, whose calls take time on the caller's event loop."""
        return StoreClient(self)

    def wall_ms(self) -> int:
        """Return the time by the store's clock."""
        return WALL_START_MS + (self._world.now_ms if self._world else self.now_ms)

    @property
    def late_writes(self) -> int:
        """The number of writes that have failed for their callers, and will still take effect."""
        return len(self._late)

    def complete_late_writes(self) -> None:
        """Let them take effect now."""
        while self._late:
            self._complete(self._late[0])

    def lose(self, name: str) -> None:
        """Remove an object without a call, as a lifecycle rule does."""
        self.originals.setdefault(name, self.objects[name])
        self._remove(name)

    def damage(self, name: str, position: int | None = None) -> None:
        """Invert a byte of an object, by default the middle one. An empty object gains a byte."""
        self.originals.setdefault(name, self.objects[name])
        content = bytearray(self.objects[name] or b"\0")
        content[len(content) // 2 if position is None else position] ^= 0xFF
        self.objects[name] = bytes(content)

    def deny(self, name: str) -> None:
        """Add an object to :attr:`denied`."""
        self.originals.setdefault(name, self.objects.get(name, b""))
        self.denied.add(name)

    def is_intact(self, name: str) -> bool:
        """Whether an object can be read as it was written."""
        content = None if name in self.denied else self.objects.get(name)
        return content is not None and content == self.originals.get(name, content)

    def copy(self, world: World) -> SimulatedStore:
        """Return a store without failing calls that has the same objects, harmed or not."""
        store = SimulatedStore(world.random.getrandbits(32), world)
        store.objects, store.originals = dict(self.objects), dict(self.originals)
        store.denied, store._modified_ms = set(self.denied), dict(self._modified_ms)
        return store

    # --- The interface ---

    def get(self, name: str) -> memoryview:
        content = self._call("get", name, lambda: self.objects.get(name))
        if content is None:
            raise ObjectMissingError(f"{LOCATION}/{name} is missing")
        return memoryview(content)

    def put(self, name: str, content: Content) -> None:
        self._call("put", name, partial(self._write, name, b"".join(pieces_of(content))))

    def create(self, name: str, content: Content) -> bool:
        whole = b"".join(pieces_of(content))
        return self._call(
            "create", name, lambda: name not in self.objects and self._write(name, whole)
        )

    def list(self, directory: str = "") -> Sequence[StoredObject]:
        def listing() -> Sequence[StoredObject]:
            return [
                StoredObject(name, len(self.objects[name]), self._modified_ms.get(name, 0))
                for name in self._below(directory)
            ]

        return self._call("list", directory, listing)

    def children(self, directory: str = "") -> Sequence[str]:
        start = len(directory) + bool(directory)
        names = self._call("children", directory, lambda: self._below(directory))
        return sorted({"".join(name[start:].partition("/")[:2]) for name in names})

    def delete(self, names: Sequence[str]) -> None:
        """Delete in random order, and fail after any of the objects."""
        delete_each(
            self.random.sample(names, len(names)),
            lambda name: self._call("delete", name, partial(self._remove, name)),
        )

    def check(self) -> None:
        self._call("check", "", lambda: None)

    # --- Effects and faults ---

    def _below(self, directory: str) -> Sequence[str]:
        prefix = directory and f"{directory}/"
        return sorted(name for name in self.objects if name.startswith(prefix))

    def _write(self, name: str, content: bytes) -> bool:
        self.objects[checked_name(name)] = content
        self._modified_ms[name] = self.wall_ms()
        return True

    def _remove(self, name: str) -> None:
        self.objects.pop(name, None)
        self._modified_ms.pop(name, None)

    def _call[T](self, kind: str, name: str, effect: Callable[[], T]) -> T:
        self.calls[kind] += 1
        self.before_call(kind, name)
        faults, chance = self.faults, self.random.random
        if self.rejects:
            raise StoreRejectedError(f"{LOCATION} rejected the credentials")
        if self.is_down or chance() < faults.fails:
            raise StoreUnavailableError(f"{LOCATION} is unavailable")
        if name in self.denied:
            raise ObjectDeniedError(f"access to {LOCATION}/{name} is denied; check its permissions")
        if kind in _WRITES and (self.is_abandoned or chance() < faults.completes_late):
            self._late.append(effect)
            if self._world is not None:
                delay_ms = self.random.randint(*faults.late_ms)
                self._world.after(delay_ms, "late write", partial(self._complete, effect))
            raise StoreUnavailableError(f"{LOCATION} did not respond")
        result = effect()
        if chance() < faults.loses_response:
            raise StoreUnavailableError(f"{LOCATION} closed the connection")
        return result

    def _complete(self, effect: Callable[[], object]) -> None:
        if effect in self._late:
            self._late.remove(effect)
            effect()


class StoreClient(AwaitedStore):
    """Adds the time that requests and responses take."""

    def __init__(self, store: SimulatedStore) -> None:
        super().__init__(store)
        self._simulated = store

    async def _run[T](self, call: Callable[[], T]) -> T:
        store = self._simulated
        try:
            await self._travel()
            if store.random.random() < store.faults.hangs:
                await asyncio.get_running_loop().create_future()
        except asyncio.CancelledError:
            if store.random.random() < 1 / 2 and store.faults.completes_late:
                self._abandon(call)
            raise
        try:
            result = call()
        except StoreError:
            await self._travel()
            raise
        await self._travel()
        return result

    def _abandon(self, call: Callable[[], object]) -> None:
        """Let a request arrive although its caller has given up."""
        self._simulated.is_abandoned = True
        try:
            call()
        except StoreError:
            return
        finally:
            self._simulated.is_abandoned = False

    async def _travel(self) -> None:
        store = self._simulated
        await asyncio.sleep(store.random.randint(*store.faults.delay_ms) / 1000)
