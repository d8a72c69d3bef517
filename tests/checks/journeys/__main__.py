"""``make journeys``: prints each journey that is not right, then the counts per way in and out.

It sends generated tables in by twelve ways and out by eighteen, and compares each answer with that
of PostgreSQL, or of DuckDB on the original. A refusal fails too. ``BASE=DIRECTORY`` judges another
checkout.
"""

import argparse
import gc
import os
import sys
from collections import Counter, defaultdict
from contextlib import nullcontext
from pathlib import Path

import ottla
from compat.verdict import NotAvailableError, SetupFailedError, status_of
from examples.drills.cdc.database import postgres
from tests.checks.journeys.entrances import ENTRANCES
from tests.checks.journeys.judge import RIGHT, VERDICTS, Judge
from tests.checks.journeys.site import Site


def travel(seed, numbers, *, has_database):
    with Site() as site, postgres() if has_database else nullcontext() as database:
        judge = Judge(site, seed, database)
        judge.enter(numbers)
        gc.freeze()  # or each collection would visit every original row
        for number in numbers:
            yield from judge.journeys(number)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--tables", type=int, default=100, help="each makes about 20 journeys")
    parser.add_argument("--only", type=int, nargs="+", metavar="TABLE")
    parser.add_argument("--no-postgres", action="store_true", help="without capture and the sink")
    given = parser.parse_args()
    numbers = given.only or range(given.tables)
    numbers = [each for each in numbers if each % len(ENTRANCES) or not given.no_postgres]
    if not numbers:
        parser.error("no table is selected")
    os.environ["LC_ALL"] = "C.UTF-8"  # decides the encoding of the database
    print(f"seed {given.seed}, {len(numbers)} tables, {Path(ottla.__file__).parent}", flush=True)
    counts = defaultdict(Counter)
    try:
        for journey in travel(given.seed, numbers, has_database=not given.no_postgres):
            for label in (f"in: {journey.table.way_in}", f"out: {journey.way_out}", "total"):
                counts[label][journey.verdict] += 1
            if journey.verdict != RIGHT:
                print(journey, flush=True)
    except (NotAvailableError, SetupFailedError) as error:
        return status_of(error)
    print(f"\n{'':32}", *(f"{each:>10}" for each in VERDICTS))
    for label, verdicts in sorted(counts.items()):
        print(f"{label:32}", *(f"{verdicts[each]:10,}" for each in VERDICTS))
    if counts["total"].keys() == {RIGHT}:
        return 0
    print(f"To repeat one table: make journeys SEED={given.seed} ONLY=NUMBER")
    return 1


if __name__ == "__main__":
    sys.exit(main())
