"""Stops a node when continuing could violate Raft's guarantees.

A failed write or sync, a state machine that raised, two leaders in one term: none of these can be
reported to a caller or retried. The engine is given a function that does not return: it ends the
process, or raises an exception that ends the engine's thread.
"""

import errno
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import NoReturn

from ottla.model.errors import OttlaError

Fatal = Callable[[str], NoReturn]
"""Stop this node, for the reason given. Never returns."""


class NodeStoppedError(RuntimeError):
    """The node has stopped for good; the message has the reason and the remedy."""


def raise_node_stopped(reason: str) -> NoReturn:
    """Stop a node by raising :exc:`NodeStoppedError` from whatever was called."""
    raise NodeStoppedError(reason)


@contextmanager
def stop_on_disk_error(fatal: Fatal, doing: str) -> Iterator[None]:
    """Stop the node if the block raises :exc:`OSError`; ``doing`` names what was tried."""
    try:
        yield
    except OSError as error:
        advice = (
            "the disk is full: free some space, then restart the broker"
            if error.errno == errno.ENOSPC
            else "the broker stops, because the state of the disk is unknown"
        )
        fatal(f"{doing} failed: {error}; {advice}")


@contextmanager
def stop_on_any_error(fatal: Fatal, doing: str) -> Iterator[None]:
    """Stop the node if the block raises at all; the exception stays in the traceback.

    An :exc:`OttlaError` says itself what is to be done.
    """
    finished = False
    try:
        yield
        finished = True
    except OttlaError as error:
        finished = True
        fatal(str(error))
    finally:
        if not finished:
            fatal(f"{doing} raised an exception; the broker stops before its metadata can diverge")
