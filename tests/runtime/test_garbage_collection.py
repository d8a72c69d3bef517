"""All objects are gone through when there are more of them, and not for what comes and goes."""

import subprocess
import sys

import pytest

BEGIN = """
import gc, sys
from ottla.runtime.garbage_collection import collect_all_only_after_growth

partitions = [[] for _ in range(300_000)]
gc.collect()
collect_all_only_after_growth()
"""

REQUESTS = """
before = gc.get_stats()[2]["collections"]
for _ in range(50):
    request = [[] for _ in range(30_000)]
    del request
print(gc.get_stats()[2]["collections"] - before)
"""

CONNECTIONS = """
class Connection:
    def __init__(self):
        self.itself = self

most = 0
for _ in range(100):
    open_ones = [Connection() for _ in range(30_000)]
    most = max(most, sys.getallocatedblocks())
print(most)
"""


def printed(program):
    return int(subprocess.check_output([sys.executable, "-c", BEGIN + program], timeout=50))


@pytest.mark.skipif(sys.version_info >= (3, 14), reason="may collect a part at a time instead")
def test_large_requests_that_leave_nothing_cause_no_full_collection():
    assert printed(REQUESTS) == 0


@pytest.mark.slow
def test_garbage_that_has_grown_old_does_not_pile_up():
    assert printed(CONNECTIONS) < 1_500_000  # 3 million objects were made
