"""A queue recovers from faults also if all its workers take one record at a time."""

import pytest

from ottla.model.replacing import replace
from simulation.profiles import QUEUES
from simulation.scenario import run_seed
from simulation.workloads.queue_workload import QueueWorkload


class SingleJobs(QueueWorkload):
    fetch_records = (1,)


SINGLE_JOBS = replace(QUEUES, pause_max_ms=(20, 400), services=((1.0, SingleJobs),))


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(1, 4))
def test_workers_that_take_one_job_at_a_time_finish_their_backlog(seed):
    assert run_seed(seed, SINGLE_JOBS).violation is None
