"""Writes and reads until its input is closed, then checks that no record was lost or repeated."""

import asyncio
import sys
from itertools import pairwise

from tests.support.cluster_load import account_is_clean, acknowledging, load


async def main(bootstrap, topic):
    async with load(bootstrap, topic) as workload:
        await acknowledging(workload)
        sys.stdout.write("writing\n")
        sys.stdout.flush()
        await asyncio.to_thread(sys.stdin.read)
        await acknowledging(workload)
        times_s = workload.history.acknowledged_at_s
        pause_s = max(later - earlier for earlier, later in pairwise(times_s))
        await account_is_clean(workload)
        sys.stdout.write(f"{len(times_s)} records, longest pause {pause_s:.1f} s\n")


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
