"""The scenarios, by the names that ``ONLY=`` takes."""

import argparse
from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Final

from benchmarks.hosts import degraded, distance
from benchmarks.peers import (
    authorization,
    brokers,
    curve,
    failover,
    in_bulk,
    latency,
    ordinary,
    queues,
    start,
    throughput,
)
from benchmarks.sharing import neighbours, overload

ON_HOSTS: Final = {"degraded": degraded.measure, **distance.SCENARIOS}
"""The scenarios that need root and take hours together. A full run includes them only on
request."""
SCENARIOS: Final = {
    **ordinary.WORKS,
    **in_bulk.WORKS,
    **ordinary.SECURED_WORKS,
    "curve": curve.measure,
    "wide": ordinary.wide,
    "brokers": brokers.on_three_servers,
    "sizing": brokers.at_rising_rates,
    "neighbours": neighbours.measure,
    "overload": overload.measure,
    "secure": throughput.secured,
    "authorization": authorization.measure,
    "one": throughput.one_broker,
    "three": throughput.three_brokers,
    "latency": latency.measure,
    "queues": queues.measure,
    "secured-queues": queues.secured,
    "failover": failover.measure,
    "start": start.measure,
    **ON_HOSTS,
}
GROUPS: Final = {
    "ordinary": [*ordinary.WORKS, *in_bulk.WORKS],
    "secured": list(ordinary.SECURED_WORKS),
    "distance": list(distance.SCENARIOS),
    "bulk": ["secure", "authorization", "one", "three", "latency", "failover", "start"],
}


def some_of(
    names: Collection[str], groups: Mapping[str, Sequence[str]]
) -> Callable[[str], list[str]]:
    """Return a parser of names and groups of names that are separated by commas."""

    def parse(text: str) -> list[str]:
        chosen = {name for word in text.split(",") for name in groups.get(word, [word])}
        if not chosen <= set(names):
            raise argparse.ArgumentTypeError(f"choose from {','.join([*groups, *names])}")
        return [name for name in names if name in chosen]

    return parse
