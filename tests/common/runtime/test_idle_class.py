"""A child in the idle scheduling class counts as starved only if it wants a processor in vain."""

import asyncio

import pytest

from ottla.common.runtime.idle_class import CpuUse, StarvationWatch, StarvedError
from tests.support.virtual_time import in_virtual_time


async def run_jobs(*, share, is_runnable=True, job_s=10):
    loop = asyncio.get_running_loop()
    watch = StarvationWatch(lambda: CpuUse(share * loop.time(), is_runnable))
    for _ in range(20):
        done = asyncio.Event()
        loop.call_later(job_s, done.set)
        assert await watch.wait(done.wait)


@pytest.mark.parametrize("job_s", [10, 0.35], ids=["long jobs", "short jobs"])
@in_virtual_time
async def test_less_than_a_quarter_of_a_processor_is_starvation(job_s):
    with pytest.raises(StarvedError):
        await run_jobs(share=0.2, job_s=job_s)


@in_virtual_time
async def test_third_of_a_processor_is_enough():
    await run_jobs(share=0.33)


@in_virtual_time
async def test_waiting_for_a_disk_or_a_throttle_is_not_starvation():
    await run_jobs(share=0, is_runnable=False)
