"""Hurt a cluster under load, again and again, and account for every record.

Brokers are killed, paused and isolated under two workloads: plain records on one topic, and
transactions from ottla.client and librdkafka on a compacted topic. Twelve rounds include every kind
of fault; one-way partitions need processes (`make chaos ON=processes`). A run fails if it proved
too little.

python -m tests.checks.chaos                      # on containers
python -m tests.checks.chaos --rounds 20 --seed 7 --on processes

Without a container engine, the first command runs on processes, which allow fewer kinds of faults,
and reports the containers as not run (status 77).
"""

import argparse
import asyncio
import random
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from compat.verdict import NotAvailableError, SetupFailedError, conclude, status_of
from ottla.model.errors import OttlaError
from ottla.testing.broker_process import BrokerDidNotStartError
from tests.checks.chaos.cluster import FaultyCluster, NotHealedError
from tests.checks.chaos.containers import container_cluster, engine
from tests.checks.chaos.processes import PROCESS_FAULTS, process_cluster
from tests.checks.chaos.rounds import FAULTS, ROUNDS_DEFAULT, Fault, run_rounds
from tests.checks.chaos.transactions import BROKER_SETTINGS

_NO_ENGINE = "chaos on containers: no container engine is running; start one, or use ON=processes"


def main() -> int:
    """Run the rounds; 1 if a guarantee was violated or the cluster stayed broken."""
    parser = argparse.ArgumentParser(prog="python -m tests.checks.chaos", description=__doc__)
    parser.add_argument("--rounds", type=int, default=ROUNDS_DEFAULT)
    parser.add_argument("--seed", type=int, default=None, help="chooses the faults")
    parser.add_argument("--on", choices=["auto", "containers", "processes"], default="auto")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    seed: int = random.randrange(2**32) if options.seed is None else options.seed
    client = None if options.on == "processes" else engine()
    not_run = [_NO_ENGINE] if client is None and options.on != "processes" else []
    if not_run and options.on == "containers":
        return conclude(has_failed=False, not_run=not_run)
    where = "processes" if client is None else "containers"
    print(f"chaos: {options.rounds} rounds on three {where}, --seed {seed}", flush=True)
    try:
        clean = asyncio.run(_run(client, options.rounds, seed))
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    print("every record accounted for" if clean else "THE ACCOUNT IS NOT CLEAN")
    return conclude(has_failed=not clean, not_run=not_run)


async def _run(client: object, rounds: int, seed: int) -> bool:
    if client is not None:
        with container_cluster(client, BROKER_SETTINGS) as containers:
            return await _account(containers, FAULTS, rounds, seed)
    settings = [f"{key}={value}" for key, value in BROKER_SETTINGS.items()]
    with tempfile.TemporaryDirectory(prefix="ottla-chaos-") as directory:
        async with process_cluster(Path(directory), settings=settings) as processes:
            return await _account(processes, PROCESS_FAULTS, rounds, seed)


async def _account(cluster: FaultyCluster, kinds: Sequence[Fault], rounds: int, seed: int) -> bool:
    try:
        clean = await run_rounds(cluster, kinds=kinds, rounds=rounds, seed=seed)
    except (NotHealedError, TimeoutError, OttlaError, BrokerDidNotStartError) as error:
        print(f"chaos: {type(error).__name__}: {error}")
        clean = False
    if not clean:
        for broker_id in cluster.broker_ids:
            print(f"--- what broker {broker_id} said last\n{cluster.logs(broker_id)}")
    return clean


if __name__ == "__main__":
    sys.exit(main())
