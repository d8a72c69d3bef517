"""Observes syncs and renames of real files, whose effect only a power failure would show."""

import os
import sys
from contextlib import contextmanager

import pytest

ON_LINUX = pytest.mark.skipif(sys.platform != "linux", reason="other systems sync with other calls")


@contextmanager
def syncs_and_renames(look=lambda: None):
    """Yield a list of this thread's calls, each with what ``look`` returned just before it."""
    kinds = {os.fsync: "sync", os.fdatasync: "sync", os.replace: "rename"}
    calls = []

    def observe(_frame, event, function):
        if event == "c_call" and function in kinds:
            calls.append((kinds[function], look()))

    before = sys.getprofile()
    sys.setprofile(observe)
    try:
        yield calls
    finally:
        sys.setprofile(before)
