"""Reduces the time and memory that importing a broker takes."""

from __future__ import annotations

import gc
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module


@contextmanager
def lean_imports() -> Iterator[None]:
    """For the import of a broker: collecting garbage meanwhile would be a tenth of the start."""
    gc.disable()
    try:
        _import_raft_alone()
        yield
    finally:
        gc.freeze()  # or each full collection stops all requests to go through every class
        gc.enable()


def _import_raft_alone() -> None:
    """Import pysyncobj as where ``cryptography`` is not installed, which saves 7 MB.

    pysyncobj needs it only for its own transport. Later imports of ``cryptography`` succeed.
    """
    if "cryptography" in sys.modules:
        return
    sys.modules["cryptography"] = None  # type: ignore[assignment]  # Python's mark for "not there"
    try:
        import_module("pysyncobj")
    finally:
        del sys.modules["cryptography"]
