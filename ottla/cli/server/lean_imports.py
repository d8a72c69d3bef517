"""Prepares a process for a broker, by settings that must precede its imports."""

import gc
import os
import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Final

GRPC_EXPERIMENTS: Final = "-event_engine_client,-event_engine_listener"
"""Has the thread that polls for grpcio's asyncio API read the sockets too, as in older versions.

Otherwise each message passes through a second thread, which costs a broker a tenth of its CPU time.
"""

GRPC_EXPERIMENTS_VERSION_MAX: Final = (1, 86)
"""The latest grpcio known to have them. It prints an error for an experiment that it lacks."""


@contextmanager
def lean_imports() -> Iterator[None]:
    """For the import of a broker: collecting garbage meanwhile would be a tenth of the start."""
    gc.disable()
    try:
        if _has_grpc_experiments():
            os.environ.setdefault("GRPC_EXPERIMENTS", GRPC_EXPERIMENTS)
        _import_raft_alone()
        yield
    finally:
        gc.freeze()  # or each full collection stops all requests to go through every class
        gc.enable()


def _has_grpc_experiments() -> bool:
    """Read grpcio's version from its directory's name; ``importlib.metadata`` would take 15 ms."""
    spec = find_spec("grpc")
    assert spec is not None, "grpcio is a dependency"
    names = (path.name for path in Path(spec.origin or "").parent.parent.glob("grpcio-*"))
    found = re.search(r"grpcio-(\d+)\.(\d+)", " ".join(names))
    return found is not None and (int(found[1]), int(found[2])) <= GRPC_EXPERIMENTS_VERSION_MAX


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
