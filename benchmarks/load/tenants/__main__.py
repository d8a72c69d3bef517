"""Runs one tenant: ``python -m benchmarks.load.tenants MODULE:FUNCTION TARGET DIRECTORY``.

Any failure ends the process at once, so that it cannot pass for a quiet tenant.
"""

import os
import pkgutil
import resource
import sys
import threading
import traceback
from pathlib import Path

import uvloop

from benchmarks.load.tenants.tally import Tally
from benchmarks.load.tenants.target import Target


def main(name: str, target: str, directory: str) -> None:
    """Call the function, which may be a coroutine function."""
    threading.Thread(target=_exit_with_parent, daemon=True).start()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    try:
        work = pkgutil.resolve_name(name)
        if coroutine := work(Target.decode(target), Tally.open(Path(directory))):
            uvloop.new_event_loop().run_until_complete(coroutine)
    finally:
        traceback.print_exc()
        os._exit(1)  # closing hundreds of clients could take minutes


def _exit_with_parent() -> None:
    os.read(sys.stdin.fileno(), 1)
    os._exit(1)


if __name__ == "__main__":
    main(*sys.argv[1:])
