"""confluent-kafka's own integration tests of share consumers, from its repository.

They are written for one broker whose locks last one second. They mostly wait, so several processes
each run a part of them.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final

from compat.installation import CONFLUENT_TESTS_VERSION
from compat.results import CaseResult
from compat.suites.confluent_tests import NEEDS, run_tests
from compat.suites.suite import Run, Suite
from compat.targets import SHORT_LOCKS_ALLOWED, Shape

PROCESSES_PER_JOB: Final = 2

_PACKAGE: Final = "tests.integration.share_consumer"


def cases(run: Run) -> Iterator[CaseResult]:
    """Run the parts at the same time, and yield the results in the order of their names."""
    count = run.jobs * PROCESSES_PER_JOB
    with ThreadPoolExecutor(count) as pool:
        parts = list(pool.map(partial(run_tests, run, count, package=_PACKAGE), range(count)))
    yield from sorted((each for part in parts for each in part), key=lambda each: each.case)


SUITE: Final = Suite(
    name="confluent-kafka-share",
    title=f"confluent-kafka, its own tests of share consumers ({CONFLUENT_TESTS_VERSION})",
    needs=(*NEEDS, "java-clients"),
    cases=cases,
    shape=Shape(
        brokers=1,
        common_settings=(*SHORT_LOCKS_ALLOWED, ("group.share.record.lock.duration.ms", "1000")),
    ),
    in_quick=False,
)
