"""Keeps out of a broker's process what a library imports and no broker uses."""

from __future__ import annotations

import sys
from importlib import import_module


def import_raft_alone() -> None:
    """Import pysyncobj as where ``cryptography`` is not installed, which saves 7 MB.

    It wants that for a transport of its own. Whoever imports it afterwards gets it.
    """
    if "cryptography" in sys.modules:
        return
    sys.modules["cryptography"] = None  # type: ignore[assignment]  # Python's mark for "not there"
    try:
        import_module("pysyncobj")
    finally:
        del sys.modules["cryptography"]
