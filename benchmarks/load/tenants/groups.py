"""Tenants that are many librdkafka consumers with default settings, each in its own group."""

import time
import uuid
from collections.abc import Mapping, Sequence
from typing import Final

from confluent_kafka import Consumer, KafkaError, KafkaException

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import PARTITIONS, PROBE, Target

IDLE_TOPICS: Final = 3
WIDE_TOPICS: Final = 50
SERVICE_TOPICS: Final = 10

_PROTOCOLS: Final = ("classic", "consumer")


class _Member:
    def __init__(
        self, target: Target, tally: Tally, topics: list[str], settings: Mapping[str, object]
    ) -> None:
        self.ends_left = PARTITIONS * len(topics)
        self._tally = tally
        self._is_served = self._has_lost = False
        self._consumer = Consumer({**target.librdkafka(), "group.id": uuid.uuid4().hex, **settings})
        self._consumer.subscribe(topics, on_lost=self._on_lost)

    def poll(self) -> None:
        records = 0
        for message in self._consumer.consume(2_000, 0):
            if (error := message.error()) is None:
                records += 1
            elif error.code() == KafkaError._PARTITION_EOF:  # noqa: SLF001 -- a public constant
                self.ends_left -= 1
            elif error.fatal():
                raise KafkaException(error)
            else:
                self._tally.errors += 1
        self._tally.add(records)
        if records and not self._is_served:
            self._is_served = True
            self._tally.served += 1

    def _on_lost(self, *_: object) -> None:
        self._tally.lost += not self._has_lost
        self._has_lost = True


def idle(target: Target, tally: Tally) -> None:
    """Wait for records of quiet topics."""
    _follow(target, tally, [target.team_topics(IDLE_TOPICS, each) for each in range(target.count)])


def fanout(target: Target, tally: Tally) -> None:
    """Read the probe's topic."""
    _follow(target, tally, [[PROBE]] * target.count)


def warehouse(target: Target, tally: Tally) -> None:
    """Read the probe's topic and many quiet ones."""
    _follow(target, tally, [[PROBE, *target.team_topics(WIDE_TOPICS)]] * target.count)


def _follow(target: Target, tally: Tally, subscriptions: Sequence[list[str]]) -> None:
    """The tenant is ready when every member has fetched from all its partitions."""
    settings = {"enable.partition.eof": True}
    members = [_Member(target, tally, topics, settings) for topics in subscriptions]
    while True:
        _poll(members)
        if all(member.ends_left <= 0 for member in members):
            tally.begin()


def services(target: Target, tally: Tally) -> None:
    """Start at once, each on the probe's topic and some quiet ones."""
    members = [
        _Member(target, tally, [PROBE, *target.team_topics(SERVICE_TOPICS, each)], {})
        for each in range(target.count)
    ]
    while True:
        _poll(members)


def assorted_services(target: Target, tally: Tally) -> None:
    """Start at once, with both group protocols, and narrow, wide and pattern subscriptions."""
    members = []
    for number in range(target.count):
        choices = (
            [f"^team-.*{number // 5 % min(10, target.teams)}$"],
            target.team_topics(WIDE_TOPICS, number),
            target.team_topics(SERVICE_TOPICS, number),
            target.team_topics(IDLE_TOPICS, number),
            [],
        )
        settings = {"group.protocol": _PROTOCOLS[number % 2]}
        members.append(_Member(target, tally, [PROBE, *choices[number % 5]], settings))
    while True:
        _poll(members)


def _poll(members: Sequence[_Member]) -> None:
    for member in members:
        member.poll()
    time.sleep(0.1)
