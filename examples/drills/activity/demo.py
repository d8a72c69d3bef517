"""Count an hour of page views with two instances, kill one of them, and draw the result.

    make demo-activity

The hour passes in a minute. This program also counts the views that it sends, and compares its
counts with those of the instances.
"""

import argparse
import asyncio
import json
import math
import os
import random
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from picture import draw

from ottla.client import Admin, Consumer, NewTopic, Producer
from ottla.testing.cluster_processes import ClusterProcesses

COUNTRIES = {"France": 90, "Germany": 130, "Italy": 60, "Spain": 45}
"""The usual number of views per minute in each country."""
NEWSLETTER = 20
"""The minute in which Italians read of an offer."""
TOPICS = ("users", "views", "views-per-minute")
USERS, PARTITIONS = 500, 4
MINUTE_MS = 60_000
PATIENCE_S = 60
ROOT = Path(__file__).resolve().parents[3]
PICTURE = ROOT / ".demo" / "activity.html"
STARTED = time.monotonic()

Counts = Counter[tuple[str, int]]
"""Views by country and minute."""


def say(text: str) -> None:
    """Print a line of progress with the elapsed time."""
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def views_in(country: str, minute: int) -> int:
    """Return how many people look at a page: some by chance, many after a newsletter."""
    usual = 1 + 0.3 * math.sin(minute / 9 + len(country))
    if country == "Italy" and minute >= NEWSLETTER:
        usual += 2.5 * math.exp((NEWSLETTER - minute) / 6)
    return round(COUNTRIES[country] * usual * random.uniform(0.85, 1.15))


@contextmanager
def counting(name: str, home: str, kafka: str) -> Iterator[None]:
    """Run an instance of ``views.py``, and kill it."""
    yours = {key: os.environ[key] for key in os.environ if not key.startswith("OTTLA_")}
    environment = {**yours, "XDG_DATA_HOME": f"{home}/{name}", "OTTLA_KAFKA_BOOTSTRAP": kafka}
    program = ROOT / "examples" / "activity" / "views.py"
    with subprocess.Popen([sys.executable, program], env=environment) as process:
        try:
            yield
        finally:
            process.kill()


async def look_at_pages(
    producer: Producer, minutes: range, start_ms: int, pause_s: float
) -> Counts:
    """Send the views of these minutes, each within a moment; return how many there were."""
    sent: Counts = Counter()
    countries = list(COUNTRIES)
    for minute in minutes:
        now_ms = start_ms + minute * MINUTE_MS
        views = [each for each in countries for _ in range(views_in(each, minute))]
        random.shuffle(views)
        for number, country in enumerate(views):
            user = random.randrange(countries.index(country), USERS, len(countries))
            await producer.send(
                "views",
                json.dumps({"page": random.choice(["/", "/shop", "/help"])}).encode(),
                key=f"user-{user}".encode(),
                timestamp_ms=now_ms + number * MINUTE_MS // len(views),
            )
            sent[country, minute] += 1
        await asyncio.sleep(pause_s)
    return sent


class Reader:
    """Keeps the last count of each country and minute."""

    def __init__(self, start_ms: int) -> None:
        self.counts: Counts = Counter()
        self._start_ms = start_ms
        self._changed = asyncio.Event()

    async def read(self, bootstrap: str) -> None:
        """Follow the topic for ever."""
        async with Consumer(
            "views-per-minute",
            bootstrap_servers=bootstrap,
            auto_offset_reset="earliest",
        ) as consumer:
            async for record in consumer:
                count = json.loads(record.value)
                minute = (count["start"] - self._start_ms) // MINUTE_MS
                self.counts[record.key.decode(), minute] = count["value"]
                self._changed.set()

    async def wait_until(self, is_so: Callable[[], bool]) -> None:
        """Wait for what the counts should be, or until patience ends."""
        with suppress(TimeoutError):
            async with asyncio.timeout(PATIENCE_S):
                while not is_so():
                    await self._changed.wait()
                    self._changed.clear()


async def run(
    cluster: ClusterProcesses, home: str, start_ms: int, minutes: int, pause_s: float
) -> tuple[Counts, Counts]:
    """Send views while an instance is killed; return what was counted, and what was sent."""
    reader, half = Reader(start_ms), minutes // 2
    async with Admin(cluster.bootstrap) as admin, Producer(cluster.bootstrap) as producer:
        await admin.create_topics([NewTopic(each, partitions=PARTITIONS) for each in TOPICS])
        for user in range(USERS):
            country = list(COUNTRIES)[user % len(COUNTRIES)]
            value = json.dumps({"country": country}).encode()
            await producer.send("users", value, key=f"user-{user}".encode(), timestamp_ms=start_ms)
        await producer.flush()
        reading = asyncio.create_task(reader.read(cluster.bootstrap))
        with counting("second", home, cluster.kafka_bootstrap):
            with counting("first", home, cluster.kafka_bootstrap):
                sent = await look_at_pages(producer, range(half), start_ms, pause_s)
                await reader.wait_until(lambda: reader.counts.total() > sent.total() // 2)
            counted = reader.counts.total()
            say(f"{counted:,} of {sent.total():,} views counted; an instance was killed")
            with counting("first", home, cluster.kafka_bootstrap):
                sent += await look_at_pages(producer, range(half, minutes), start_ms, pause_s)
                counted = reader.counts.total()
                say(f"{counted:,} of {sent.total():,} views counted; waiting for the rest")
                await reader.wait_until(lambda: reader.counts == sent)
        reading.cancel()
    return reader.counts, sent


def main() -> int:
    """Run the demonstration; 1 if a count is wrong."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--quick", action="store_true", help="twenty minutes in ten seconds")
    quick: bool = parser.parse_args().quick
    say("starting three brokers and two instances of views.py")
    minutes, pause_s = (20, 0.5) if quick else (60, 1.0)
    start_ms = (int(time.time() * 1000) // MINUTE_MS - minutes) * MINUTE_MS
    with (
        tempfile.TemporaryDirectory(prefix="ottla-activity-") as home,
        ClusterProcesses() as cluster,
    ):
        counted, sent = asyncio.run(run(cluster, home, start_ms, minutes, pause_s))
    say(f"{counted.total():,} of {sent.total():,} views counted")
    PICTURE.parent.mkdir(exist_ok=True)
    PICTURE.write_text(draw(counted, sent, start_ms, killed=minutes // 2))
    wrong = sum(counted[each] != sent[each] for each in counted | sent)
    print(f"views per minute are {f'WRONG in {wrong} places' if wrong else 'right'}")
    print(f"picture: {PICTURE.as_uri()}")
    return 1 if wrong else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        print("\ndemo-activity: interrupted; what it started is gone", file=sys.stderr)
        sys.exit(130)
