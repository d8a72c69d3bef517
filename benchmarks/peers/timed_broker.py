"""The command ``ottla`` with a stopwatch around the authorization of every produce.

    python -m benchmarks.peers.timed_broker COUNTERS_FILE broker ...

Two brokers, with rules and without, differ by more from round to round than rules cost; and a loop
around the check alone has it in the processor's caches, which a broker has not. So the check is
timed in its place, in processor time of the thread, without the service behind it. One request in
four, by lot, goes past the check, which tells what the stopwatch itself costs.
"""

import mmap
import random
import struct
import sys
from collections.abc import Sequence
from pathlib import Path
from time import thread_time_ns
from typing import Final

from ottla.__main__ import main
from ottla.broker import service_wiring
from ottla.cluster.api.services import PartitionToAppend, PendingProduce, ProduceService, Services
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.service import authorized
from ottla.model.replacing import replace

COUNTERS: Final = struct.Struct("4q")
"""Requests and their nanoseconds: with the check, then without."""


class _Behind:
    """Between the check and the service."""

    def __init__(self, service: ProduceService) -> None:
        self._service = service
        self.prepare_and_begin = service.prepare_and_begin
        self.taken_ns = 0

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        began_ns = thread_time_ns()
        pending = self._service.begin_produce(partitions, acks=acks, timeout_ms=timeout_ms)
        self.taken_ns = thread_time_ns() - began_ns
        return pending


class _InFront:
    """Between the server and the check."""

    def __init__(self, checked: ProduceService, behind: _Behind, counters: memoryview) -> None:
        self._checked = checked
        self._behind = behind
        self._counters = counters
        self.prepare_and_begin = checked.prepare_and_begin

    def begin_produce(
        self, partitions: Sequence[PartitionToAppend], *, acks: int, timeout_ms: int
    ) -> PendingProduce | None:
        # The first requests are those that prove that rules hold.
        is_checked = self._counters[0] < 2 or random.random() < 0.75
        begin = self._checked.begin_produce if is_checked else self._behind.begin_produce
        began_ns = thread_time_ns()
        pending = begin(partitions, acks=acks, timeout_ms=timeout_ms)
        taken_ns = thread_time_ns() - began_ns - self._behind.taken_ns
        place = 0 if is_checked else 2
        self._counters[place] += 1
        self._counters[place + 1] += taken_ns
        return pending


def _run() -> None:
    with Path(sys.argv.pop(1)).open("w+b") as file:
        file.truncate(COUNTERS.size)
        counters = memoryview(mmap.mmap(file.fileno(), COUNTERS.size)).cast("q")

    def timed(services: Services, authorizer: Authorizer, **options: bool) -> Services:
        behind = _Behind(services.produce)
        checked = authorized(replace(services, produce=behind), authorizer, **options)
        return replace(checked, produce=_InFront(checked.produce, behind, counters))

    service_wiring.authorized = timed
    main()


if __name__ == "__main__":
    _run()
