"""Runs the ``ottla`` command in a process of its own."""

import subprocess
import sys

OTTLA = (sys.executable, "-m", "ottla")


def run_ottla(*arguments, status=0, timeout_s=None, python=sys.executable, text=True, **options):
    """Return the completed process, with its output. ``status=None`` accepts any exit status.

    ``options`` are those of ``subprocess.run``. Asynchronous tests use ``asyncio.to_thread``.
    """
    if "input" not in options:
        options.setdefault("stdin", subprocess.DEVNULL)
    done = subprocess.run(
        [python, "-m", "ottla", *map(str, arguments)],
        check=False,
        timeout=timeout_s,
        text=text,
        **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **options},
    )
    assert status in {None, done.returncode}, (
        f"{arguments} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
    )
    return done
