"""Flink and Spark count page views exactly once, though they are killed.

They run the programs in ``examples/engines``. Each view is in one minute, so that an independent
count says what every window must have. The engines are large: 1.4 GB, installed only for those who
ask for these suites by name.
"""

import json
import random
import shutil
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final

import confluent_kafka
from confluent_kafka import TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from compat.exactly_once.programs import Programs
from compat.installation import CACHE, FLINK_VERSION, ROOT, SPARK_VERSION, python_of
from compat.polling import holds_within
from compat.results import CaseResult, Outcome
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite, run_program

VIEWS: Final = "page-views"
COUNTS: Final = "views-per-minute"
PARTITIONS: Final = 4
MINUTES: Final = 12
PER_MINUTE: Final = 500
PAGES: Final = 10
SEED: Final = 1
RESULT_WITHIN_S: Final = 300.0
"""An engine can take minutes to start on a busy machine."""

Window = tuple[str, str]
"""Minute and URL."""
Windows = Counter[tuple[Window, int]]
"""How often each window was written, with each number of views."""


def _send(producer: confluent_kafka.Producer, minute: int, draw: random.Random) -> Counter[Window]:
    """Send the views of a minute; return how many of each page there are."""
    sent: Counter[Window] = Counter()
    for number in range(PER_MINUTE):
        url = f"/page/{draw.randrange(PAGES)}"
        at = f"2026-01-01 00:{minute:02}:{number * 60 // PER_MINUTE:02}"
        producer.produce(VIEWS, json.dumps({"url": url, "at_time": f"{at}.000"}), url)
        sent[at[:16], url] += 1
    producer.flush()
    return sent


def _close_windows(producer: confluent_kafka.Producer) -> None:
    """Send a later view to each partition: no window closes without one."""
    for partition in range(PARTITIONS):
        value = json.dumps({"url": "/end", "at_time": "2026-01-01 01:00:00.000"})
        producer.produce(VIEWS, value, partition=partition)
    producer.flush()


def _read_topic(bootstrap: str) -> Windows:
    """Return what is committed to the topic of counts."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap,
            "group.id": "check",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": "read_committed",
        }
    )
    consumer.assign([TopicPartition(COUNTS, number, 0) for number in range(PARTITIONS)])
    found: Windows = Counter()
    ended: set[int | None] = set()
    while len(ended) < PARTITIONS:
        message = consumer.poll(10.0)
        if message is None:
            break
        if message.error() is not None:
            ended.add(message.partition())
            continue
        row = json.loads(message.value() or b"")
        found[(row["minute"].replace("T", " ")[:16], row["url"]), row["count"]] += 1
    consumer.close()
    return found


def _read_files(directory: Path) -> Windows:
    """Return what Spark sees in its files."""
    output = directory / "read.out"
    files = directory / "data" / COUNTS
    if not (files / "_spark_metadata").is_dir():
        return Counter()
    program = (python_of("spark"), "-m", "compat.clients.spark.read_parquet", files)
    run_program(program, output=output, time_limit_s=RESULT_WITHIN_S, cwd=ROOT)
    lines = [line.split(" | ") for line in output.read_text().splitlines() if " | " in line]
    return Counter(((minute, url), int(count)) for minute, url, count in lines)


def _count_views(
    bootstrap: str,
    engine: Programs,
    progress: Callable[[], int],
    read: Callable[[], Windows],
    tell: Callable[[str], None],
) -> str:
    """Have views counted with a kill after a third and after two thirds of them."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    for name in (VIEWS, COUNTS):
        for deleted in admin.delete_topics([name]).values():
            deleted.exception()
        for created in admin.create_topics([NewTopic(name, PARTITIONS)]).values():
            created.result()
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": bootstrap, "enable.idempotence": True}
    )
    draw = random.Random(SEED)
    sent: Counter[Window] = Counter()
    try:
        engine.start()
        for minutes in (range(4), range(4, 8), range(8, MINUTES)):
            before = progress()
            for minute in minutes:
                sent += _send(producer, minute, draw)
            if minutes.stop < MINUTES:
                _until(lambda before=before: progress() > before, engine)
                engine.kill("engine")
        _close_windows(producer)
        _until(lambda: len({window for window, _ in read()}) >= len(sent), engine)
        found = read()
    finally:
        engine.stop()
    expected = Counter(dict.fromkeys(sent.items(), 1))
    tell(f"{sent.total()} views in {len(sent)} windows; {found.total()} windows were written")
    wrong = sorted((found - expected) + (expected - found))
    return f"{len(wrong)} windows are wrong, missing or there twice: {wrong[:3]}" if wrong else ""


def _until(condition: Callable[[], bool], engine: Programs) -> None:
    """Wait for the engine, which is started again if it ends."""
    holds_within(condition, RESULT_WITHIN_S, interval_s=1.0, meanwhile=engine.start)


def _cases(run: Run) -> Iterator[CaseResult]:
    """Run the one case of an engine."""
    directory = run.directory / run.suite
    shutil.rmtree(directory, ignore_errors=True)
    data = directory / "data"
    data.mkdir(parents=True)
    bootstrap = run.target.bootstrap
    is_flink = run.suite == "flink"
    jars = CACHE / run.suite / "jars"
    command: Sequence[str | Path] = (
        python_of(run.suite),
        ROOT / "examples" / "engines" / f"{run.suite}_views.py",
        bootstrap,
        data,
        next(jars.glob("*.jar")) if is_flink else jars,
    )
    began_s = time.monotonic()

    def tell(text: str) -> None:
        print(f"{time.monotonic() - began_s:6.1f} {text}", file=sys.stderr, flush=True)

    def read() -> Windows:
        return _read_topic(bootstrap) if is_flink else _read_files(directory)

    def progress() -> int:
        return read().total() if is_flink else len(list((data / COUNTS).glob("*.parquet")))

    engine = Programs(commands={"engine": command}, directory=directory, tell=tell)
    wrong = _count_views(bootstrap, engine, progress, read, tell)
    yield CaseResult(
        suite=run.suite,
        case="page views are counted once, with two kills",
        outcome=Outcome.FAILED if wrong else Outcome.PASSED,
        seconds=time.monotonic() - began_s,
        detail=wrong[:LAST_WORDS_MAX],
    )


SUITES: Final = tuple(
    Suite(
        name=name,
        title=title,
        needs=(name,),
        cases=_cases,
        in_quick=False,
        on_request=True,
        targets=frozenset({"ottla", "kafka"}),
    )
    for name, title in (
        ("flink", f"Flink {FLINK_VERSION}, exactly once into a topic, with kills"),
        ("spark", f"Spark {SPARK_VERSION}, exactly once into Parquet files, with kills"),
    )
)
