"""Counts Python calls: a measure of cost that does not depend on the load of the machine."""

import sys


class CallCount:
    """Counts this thread's calls of functions in files whose path contains one of ``paths``."""

    def __init__(self, *paths):
        self.total = 0
        self._paths = paths

    def __enter__(self):
        self._previous = sys.getprofile()
        sys.setprofile(self._count)
        return self

    def __exit__(self, *error):
        sys.setprofile(self._previous)
        assert self.total, f"nothing in {self._paths} was called"

    def _count(self, frame, event, _):
        if event == "call" and any(path in frame.f_code.co_filename for path in self._paths):
            self.total += 1
