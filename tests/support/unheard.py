"""Notices tasks and futures that failed while nobody awaited them."""

import logging
from contextlib import contextmanager


class Unheard(logging.Handler):
    """Records the event loop's complaints of exceptions that were never retrieved."""

    def __init__(self):
        super().__init__()
        self.complaints = []

    def emit(self, record):
        if "never retrieved" in record.getMessage():
            self.complaints.append(self.format(record))


@contextmanager
def no_exception_is_lost():
    """Fail if a task or future is freed whose exception was never retrieved."""
    unheard = Unheard()
    logger = logging.getLogger("asyncio")
    logger.addHandler(unheard)
    yield
    logger.removeHandler(unheard)
    assert not unheard.complaints, "\n".join(unheard.complaints)
