"""Tenants of the HTTP port: metrics, the console and event streams."""

import asyncio
import html
import re
import time
from collections.abc import AsyncIterator
from contextlib import aclosing, closing
from http.client import HTTPConnection
from typing import Final

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import HISTORY, PROBE, Target
from benchmarks.load.tool import BenchmarkError

_RECORD: Final = b'"offset"'
_SEARCHED: Final = re.compile(r'<progress max="\d+" value="(\d+)"')
_CONTINUE: Final = re.compile(r'href="([^"]+)" data-search')


def metrics(target: Target, tally: Tally) -> None:
    """Scrape the metrics."""
    _reload(target, tally, "/metrics")


def overview(target: Target, tally: Tally) -> None:
    """Load the console's first page."""
    _reload(target, tally, "/")


def topics(target: Target, tally: Tally) -> None:
    """Load the console's list of topics."""
    _reload(target, tally, "/topics")


def _reload(target: Target, tally: Tally, path: str) -> None:
    while True:
        _get(target, path)
        tally.advance()
        time.sleep(1)


def search(target: Target, tally: Tally) -> None:
    """Search the history in the console for a text that no record has."""
    while True:
        path, before = f"/topics/{HISTORY}/records?find=unheard-of", tally.done
        while path:
            page = _get(target, path)
            if not (searched := _SEARCHED.search(page)):
                raise BenchmarkError(f"{path} does not show the progress of a search")
            tally.advance(before + int(searched[1]) - tally.done)
            path = html.unescape(link[1]) if (link := _CONTINUE.search(page)) else ""


def _get(target: Target, path: str) -> str:
    with closing(HTTPConnection(target.http, timeout=60)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200:
        raise BenchmarkError(f"{path} has status {response.status}: {text[:500]}")
    return text


async def replay_events(target: Target, tally: Tally) -> None:
    """Read the history as server-sent events, again and again."""
    while True:
        end = tally.done + target.records
        async with aclosing(_events(target, HISTORY, "earliest")) as counts:
            while tally.done < end:
                tally.advance(await anext(counts))


async def live_events(target: Target, tally: Tally) -> None:
    """Follow the probe's topic on many streams."""

    async def follow(counts: AsyncIterator[int]) -> None:
        is_served = False
        async for count in counts:
            tally.add(count)
            if count and not is_served:
                is_served = True
                tally.served += 1

    streams = [_events(target, PROBE, "latest") for _ in range(target.count)]
    for stream in streams:
        await anext(stream)
    tally.begin()
    await asyncio.gather(*map(follow, streams))


async def _events(target: Target, topic: str, start: str) -> AsyncIterator[int]:
    """Yield 0 once subscribed, then numbers of records. Parsing them would fill the core."""
    reader, writer = await asyncio.open_connection(*target.http.split(":"), limit=1 << 20)
    with closing(writer):
        path = f"/v1/topics/{topic}/events?start={start}"
        headers = f"Host: {target.http}\r\nAccept: text/event-stream\r\n"
        writer.write(f"GET {path} HTTP/1.1\r\n{headers}\r\n".encode())
        if b" 200 " not in (status := await reader.readline()):
            raise BenchmarkError(f"{path} failed: {status + await reader.read(1_000)!r}")
        await reader.readuntil(b"\r\n\r\n")
        rest = b""
        while size := int(await reader.readline(), 16):
            chunk = await reader.readexactly(size + 2)
            events, _, rest = (rest + chunk[:-2]).rpartition(b"\n\n")
            if b"event: failure" in events:
                raise BenchmarkError(f"{path} failed: {events[-500:]!r}")
            if b"event: subscribed" in events:
                yield 0
                events = events.partition(b"event: subscribed")[2].partition(b"\n\n")[2]
            if count := events.count(_RECORD):
                yield count
    raise BenchmarkError(f"the broker ended {path}")
