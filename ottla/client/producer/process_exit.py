"""Reports what a producer owes when it ends: at its ``stop``, or at the exit of the process.

At the exit, blocking producers first deliver their records. If records have failed after that, no
code of the application is left to raise in. The error is then printed, and the process exits with
status 120, as Python does when it cannot flush its own buffers.
"""

import atexit
import os
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Final

from ottla.client import host_process
from ottla.client.producer.ledger import Ledger
from ottla.client.settings import ProducerSettings
from ottla.model.errors import OttlaError

UNFLUSHED_STATUS: Final = 120

_running: Final[dict[Ledger, Callable[[], None] | None]] = {}
_hooked_pids: Final[set[int]] = set()


def watch(ledger: Ledger, deliver: Callable[[], None] | None = None) -> None:
    """At the exit, call ``deliver``, and report what the ledger has then."""
    if ledger.is_closed:
        return
    _running[ledger] = deliver
    processes = sys.modules.get("multiprocessing.process")
    if processes and processes.parent_process() and os.getpid() not in _hooked_pids:
        # Such a child ends without the handlers of atexit.
        from multiprocessing.util import Finalize  # noqa: PLC0415 -- only in such a child

        _hooked_pids.add(os.getpid())
        Finalize(None, _end_child, exitpriority=-sys.maxsize)


@contextmanager
def stopping(
    ledger: Ledger, settings: ProducerSettings, leaving: BaseException | None
) -> Iterator[None]:
    """Stop a producer in this block, and raise what its ledger has.

    ``leaving`` is the exception that ends the producer's ``with`` block. If it is an error, it
    continues with a note. An exit, Ctrl-C or a cancellation often ends a program normally, and
    would hide a note, so the failure is raised in its place.
    """
    try:
        yield
    except BaseException as error:
        leaving = error
        raise
    finally:
        _running.pop(ledger, None)
        failure = ledger.close()
        is_meant_to_abort = leaving is not None and settings.transactional_id is not None
        if failure is not None and not is_meant_to_abort:
            if not isinstance(leaving, Exception):
                raise failure
            leaving.add_note(f"Also, {failure}")


def _deliver() -> None:
    host_process.notice_fork()
    for deliver in filter(None, list(_running.values())):
        with suppress(OttlaError, KeyboardInterrupt):  # the ledger has the records
            deliver()


def _report() -> bool:
    """Report the failures as uncaught exceptions, and return whether there were any."""
    errors = [error for ledger in list(_running) if (error := ledger.close())]
    for error in errors:
        error.add_note("The process has ended without stopping their producer.")
        sys.excepthook(type(error), error, None)
    return bool(errors)


class _Unflushable:
    """Standard error, whose last flush fails.

    Only that changes the status without skipping other exit handlers and the closing of files.
    """

    def __init__(self) -> None:
        self._stream = sys.stderr

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 -- the stream's
        return getattr(self._stream, name)

    def flush(self) -> None:
        self._stream.flush()
        if sys.is_finalizing():
            raise OSError("records were not delivered")


def _end_interpreter() -> None:
    _deliver()
    has_crashed = hasattr(sys, "last_value")  # then the status already says so
    if _report() and not has_crashed:
        sys.stderr = _Unflushable()


def _end_child() -> None:
    if threading.main_thread().is_alive():  # Python has yet to wait for the other threads
        threading.Thread(target=_end_after_threads, name="ottla-exit").start()
    else:
        _end_after_threads()


def _end_after_threads() -> None:
    for thread in threading.enumerate():
        if not thread.daemon and thread is not threading.current_thread():
            thread.join()
    _deliver()
    if _report():
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(UNFLUSHED_STATUS)


host_process.after_fork.append(_running.clear)
atexit.register(_end_interpreter)
