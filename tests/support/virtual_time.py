"""Runs a test's coroutine in virtual time, with threads that the test controls."""

from concurrent.futures import Executor, Future
from functools import wraps

from simulation.loop import run_in_virtual_time


def in_virtual_time(test):
    @wraps(test)
    def run(*arguments, **named):
        run_in_virtual_time(test(*arguments, **named))

    return run


class Threads(Executor):
    """Does work at once; after :meth:`hold`, only at :meth:`release`."""

    def __init__(self, *_):
        self.held, self.is_shut_down = None, False

    def hold(self):
        self.held = []

    def release(self):
        held, self.held = self.held, None
        for work in held:
            work()

    def submit(self, fn, /, *args):
        future = Future()

        def work():
            if future.set_running_or_notify_cancel():
                try:
                    future.set_result(fn(*args))
                except Exception as error:  # noqa: BLE001
                    future.set_exception(error)

        work() if self.held is None else self.held.append(work)
        return future

    def shutdown(self, *_, **__):
        self.is_shut_down = True
