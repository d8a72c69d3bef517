"""The benchmark of loaders gets its figures, here for a small table."""

import pytest

from benchmarks.loader import measure
from compat.verdict import NotAvailableError

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.timeout(240)]


def test_rate_and_delays_are_measured():
    try:
        rate, delays_s, _ = measure(rows=20_000, changes=500, compared_rows=30_000)
    except NotAvailableError as error:
        pytest.skip(str(error))

    assert rate > 0
    assert max(delays_s) > 0
