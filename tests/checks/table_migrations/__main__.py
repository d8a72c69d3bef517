"""``make table-migrations``: topics and their copies in a warehouse follow a changing database.

Generated migrations and writes run beside pgbench, while brokers, the worker and both databases are
killed. Afterwards each topic and each copy must come to equal its table without an operator, the
topics of dropped tables must be empty, and no record may ever have had a masked value.

It needs PostgreSQL with pgbench, Java and Maven. The seed decides the steps, but not their timing.
"""

import argparse
import random
import sys
import time

from compat.verdict import NotAvailableError, SetupFailedError, status_of
from tests.checks.table_migrations.comparing import Comparison
from tests.checks.table_migrations.site import Site
from tests.checks.table_migrations.workload import MASK, Workload

STEPS_PER_ROUND = 6
STEP_S = 1.5
"""A little less than the worker takes to notice a migration, so that some overlap."""
PATIENCE_S = 180
"""For which the differences may stay the same. A killed worker takes a minute to continue."""
PLANTED = "skipped.operations=d"
"""The connector loses deletions."""


def run(seed, rounds, *, is_planted=False, has_warehouse=True):
    """Return the differences that remain."""
    chance = random.Random(seed)
    with Site() as site:
        workload = Workload(site.source, chance)
        workload.create_tables()
        site.add([MASK, *[PLANTED] * is_planted], has_warehouse=has_warehouse)
        victims = []
        with workload.pgbench():
            for _ in range(rounds):
                victims = victims or chance.sample(site.VICTIMS, len(site.VICTIMS))
                killed_at = chance.randrange(STEPS_PER_ROUND)
                for step in range(STEPS_PER_ROUND):
                    workload.write()
                    print(workload.migrate(), flush=True)
                    workload.write()
                    if step == killed_at:
                        print(f"-- killed {site.kill(victims.pop(), chance)}", flush=True)
                    time.sleep(STEP_S)
                site.revive_brokers()
        comparison = Comparison(site, has_warehouse=has_warehouse)
        if is_planted:
            _remaining(comparison, 30)  # or a repeated copy could make up for the next deletion
        workload.finish()
        found = _remaining(comparison, 30 if is_planted else PATIENCE_S)
        print(site.report(with_log=bool(found) and not is_planted), comparison, sep="")
        return found


def _remaining(comparison, patience_s):
    before, began_s = None, time.monotonic()
    while found := comparison.differences():
        if found != before:
            before, changed_s = found, time.monotonic()
        now_s = time.monotonic()
        if now_s - changed_s > patience_s or now_s - began_s > 4 * PATIENCE_S:
            break
        time.sleep(3)
    return found


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=40, help="each has six migrations and a kill")
    parser.add_argument("--plant", action="store_true", help="lose deletions; the run must fail")
    parser.add_argument("--no-warehouse", action="store_true", help="compare only the topics")
    given = parser.parse_args()
    print(f"seed {given.seed}, {given.rounds} rounds", flush=True)
    try:
        found = run(
            given.seed, given.rounds, is_planted=given.plant, has_warehouse=not given.no_warehouse
        )
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    print(*found or ["all are equal"], sep="\n")
    return bool(found)


if __name__ == "__main__":
    sys.exit(main())
