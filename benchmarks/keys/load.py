"""The load: clients that each wait for one operation at a time. Every read is checked.

``write``, ``append`` and ``read`` report as :mod:`benchmarks.load.python_tasks`. ``fill`` stores
the keys that are read. ``failover`` kills a process, and prints the outage of writes and of reads.
"""

import argparse
import asyncio
import json
import os
import random
import signal
import time
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, aclosing, asynccontextmanager, suppress
from typing import Final

import aetcd
import nats
import uvloop

from benchmarks.keys.stores import EtcdStore, NatsStore, OttlaStore, Store
from benchmarks.load import python_tasks
from benchmarks.load.python_tasks import Operation
from benchmarks.peers.results import ETCD, NATS, OTTLA

_STORES: Final = {OTTLA: OttlaStore, ETCD: EtcdStore, NATS: NatsStore}
_VALUE: Final = bytes(100)
_ATTEMPT_INTERVAL_S: Final = 0.05
_OUTAGE_MAX_S: Final = 60


def _key(number: int) -> bytes:
    """Return distinct keys in no order, like UUIDs."""
    return b"%016x" % (number * 0x9E3779B97F4A7C15 % 2**64)


class _Client:
    """The operations that are measured."""

    def __init__(self, store: Store, key_count: int) -> None:
        self.store = store
        self._key_count = key_count
        self._created: tuple[bytes, int] | None = None

    async def write(self) -> None:
        await self.store.write(_key(random.getrandbits(64)), _VALUE)

    async def append(self) -> None:
        """Alternately create a key if it is absent, and update it if it is unchanged."""
        key, expected = self._created or (_key(random.getrandbits(64)), None)
        revision = await self.store.write_if(key, _VALUE, expected)
        self._created = None if self._created else (key, revision)

    async def read(self) -> None:
        key = _key(random.randrange(self._key_count))
        assert await self.store.read(key) == key


@asynccontextmanager
async def _client(options: argparse.Namespace) -> AsyncIterator[_Client]:
    store = _STORES[options.system](options.brokers, options.topic, options.login)
    await store.connect()
    async with aclosing(store):
        yield _Client(store, options.keys)


@asynccontextmanager
async def _operations(options: argparse.Namespace) -> AsyncIterator[list[Operation]]:
    async with AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(_client(options)) for _ in range(options.tasks)]
        operations = [getattr(client, options.work) for client in clients]
        await asyncio.gather(*(operation() for operation in operations))
        yield operations


async def _fill(options: argparse.Namespace) -> None:
    async with _client(options) as client:
        await client.store.fill(map(_key, range(options.keys)))
        unread = range(options.keys, options.keys + options.unread)
        await client.store.fill_unread(map(_key, unread))


async def _failover(options: argparse.Namespace) -> None:
    async with _client(options) as client:
        await client.write()
        await client.read()
        os.kill(options.victim, signal.SIGKILL)
        write_s, read_s = await asyncio.gather(_outage_s(client.write), _outage_s(client.read))
    print(json.dumps({"write s": write_s, "read s": read_s}))


async def _outage_s(operation: Operation) -> float:
    """Return the time until a success. Attempts overlap, so that no client's timeout matters."""
    began_s = time.monotonic()
    successes_s, attempts = [], []

    async def attempt() -> None:
        await asyncio.sleep(_ATTEMPT_INTERVAL_S)  # a killed process may still respond for a moment
        with suppress(aetcd.ClientError, nats.errors.Error):  # Ottla's clients retry
            await operation()
            successes_s.append(time.monotonic() - began_s)

    async with asyncio.timeout(_OUTAGE_MAX_S), asyncio.TaskGroup() as tasks:
        while not successes_s:
            attempts.append(tasks.create_task(attempt()))
            await asyncio.sleep(_ATTEMPT_INTERVAL_S)
        for each in attempts:
            each.cancel()
    return successes_s[0]


def main() -> None:
    """Do one work."""
    parser = python_tasks.common_parser(__doc__)
    add = parser.add_argument
    add("--system", choices=_STORES, required=True)
    add("--work", choices=("write", "append", "read", "fill", "failover"), required=True)
    add("--keys", type=int, default=0, help="how many keys to fill, or to read from")
    add("--unread", type=int, default=0, help="how many further keys to fill")
    add("--victim", type=int, help="the leader's process id, for failover")
    options = parser.parse_args()
    if once := {"fill": _fill, "failover": _failover}.get(options.work):
        uvloop.run(once(options))
    else:
        python_tasks.measure(options, _operations)


if __name__ == "__main__":
    main()
