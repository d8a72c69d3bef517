"""Exactly once through other people's transactions, while programs and brokers are killed."""

import os
import random
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Final
from uuid import uuid4

from compat.exactly_once import bank
from compat.exactly_once.programs import Programs
from compat.exactly_once.words import count_words, create_topics
from compat.installation import CACHE, python_of
from compat.results import CaseResult, Outcome
from compat.suites.suite import LAST_WORDS_MAX, Run, Suite
from compat.targets import Shape

SEED: Final = 1
KILLS: Final = 12
MEMBERS: Final = 2
TELLERS: Final = 3

Command = Sequence[str | Path]

SETTINGS: Final = {
    "broker.session.timeout.ms": "3000",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "4",
    "transaction.state.log.num.partitions": "4",
}
"""Of the brokers, so that what a kill does is over soon."""


def _java(program: str, *arguments: str | Path) -> Command:
    classpath = f"{CACHE}/java-clients/jars/*{os.pathsep}{CACHE}/java-programs"
    quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn"
    return "java", "-Xmx256m", "-XX:+UseSerialGC", quiet, "-cp", classpath, program, *arguments


def _kafka_streams(*arguments: str | Path) -> Command:
    return _java("WordCount", *arguments)


def _quix_streams(*arguments: str | Path) -> Command:
    return python_of("quixstreams"), "-m", "compat.clients.quixstreams.word_count", *arguments


def _words(
    run: Run, directory: Path, tell: Callable[[str], None], command: Callable[..., Command]
) -> str:
    """Have the novel counted by two members of one application."""
    application = f"words-{uuid4()}"
    source, target = f"{application}-lines", f"{application}-counts"
    create_topics(run.target.bootstrap, source, target)
    members = Programs(
        commands={
            name: command(run.target.bootstrap, application, source, target, directory / name)
            for name in (f"member-{number}" for number in range(MEMBERS))
        },
        directory=directory,
        tell=tell,
    )
    return count_words(
        bootstrap=run.target.bootstrap,
        cluster=run.target.cluster,
        programs=members,
        topics=(source, target),
        lines=(CACHE / "novel" / "text").read_text().splitlines(),
        kills=KILLS,
        draw=random.Random(SEED),
    )


def _bank(run: Run, directory: Path, tell: Callable[[str], None]) -> str:
    """Have money moved by producers of the Java client."""
    topic = f"accounts-{uuid4()}"
    create_topics(run.target.bootstrap, topic, partitions=bank.PARTITIONS)
    accounts = (topic, str(bank.ACCOUNTS), str(bank.PARTITIONS))
    tellers = Programs(
        commands={
            name: _java("Bank", run.target.bootstrap, *accounts, f"{topic}-{name}")
            for name in (f"teller-{number}" for number in range(TELLERS))
        },
        directory=directory,
        tell=tell,
    )
    return bank.move_money(
        bootstrap=run.target.bootstrap,
        cluster=run.target.cluster,
        programs=tellers,
        topic=topic,
        kills=KILLS,
        draw=random.Random(SEED),
    )


CASES: Final[dict[str, Callable[[Run, Path, Callable[[str], None]], str]]] = {
    "Kafka Streams counts the words of a novel": lambda *of: _words(*of, _kafka_streams),
    "Quix Streams counts the words of a novel": lambda *of: _words(*of, _quix_streams),
    "producers of the Java client move money": _bank,
}
"""By name: what runs it, and returns what was wrong, or nothing."""


def cases(run: Run) -> Iterator[CaseResult]:
    """Run one case after the other."""
    for number, (case, trial) in enumerate(CASES.items()):
        if not run.wants(case):
            continue
        directory = run.directory / f"exactly-once-{number}"
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        began_s = time.monotonic()
        with (directory / "journal").open("w") as journal:

            def tell(text: str, journal: object = journal, began_s: float = began_s) -> None:
                print(f"{time.monotonic() - began_s:6.1f} {text}", file=journal, flush=True)

            wrong = trial(run, directory, tell)
            tell(wrong or "all is right")
        yield CaseResult(
            suite=run.suite,
            case=case,
            outcome=Outcome.FAILED if wrong else Outcome.PASSED,
            seconds=time.monotonic() - began_s,
            detail=wrong[:LAST_WORDS_MAX],
        )


SUITE: Final = Suite(
    name="exactly-once",
    title="Exactly once with Kafka Streams, Quix Streams and the Java client, while all are killed",
    needs=("java-programs", "quixstreams", "novel"),
    cases=cases,
    shape=Shape(settings=tuple(SETTINGS.items())),
    in_quick=False,
    targets=frozenset({"ottla", "kafka"}),
)
