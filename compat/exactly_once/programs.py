"""Programs that run until they are told to end, and are started again whenever they died."""

import os
import random
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from compat.installation import ROOT
from ottla.testing.cluster_processes import ClusterProcesses

ENDS_WITHIN_S: Final = 40.0
BROKER_IS_GONE_S: Final = 1.0
"""At most, before it is started again."""


@dataclass(slots=True, kw_only=True)
class Programs:
    """Some programs by name, and what was done to them."""

    commands: dict[str, Sequence[str | Path]]
    directory: Path
    """For what they write: ``<name>.out`` and ``<name>.log``."""
    tell: Callable[[str], None]
    _running: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def start(self) -> None:
        """Start those that do not run; tell of those that ended by themselves."""
        for name, command in self.commands.items():
            program = self._running.get(name)
            if program is not None:
                if program.poll() is None:
                    continue
                self.tell(f"{name} ended with status {program.returncode}, and is started again")
            with (
                (self.directory / f"{name}.out").open("ab") as out,
                (self.directory / f"{name}.log").open("ab") as log,
            ):
                self._running[name] = subprocess.Popen(
                    [str(part) for part in command],
                    stdin=subprocess.DEVNULL,
                    stdout=out,
                    stderr=log,
                    cwd=ROOT,
                    start_new_session=True,  # it may have children, which die with it
                )

    def kill(self, name: str) -> None:
        """``kill -9``, and start it again."""
        _kill(self._running.pop(name))
        self.tell(f"{name} was killed")
        self.start()

    def said(self) -> list[str]:
        """Return all lines that the programs printed."""
        return [
            line
            for path in sorted(self.directory.glob("*.out"))
            for line in path.read_text().splitlines(keepends=True)
        ]

    def end(self) -> None:
        """Ask all to end; one that does not is killed, and told of."""
        for program in self._running.values():
            program.terminate()
        deadline_s = time.monotonic() + ENDS_WITHIN_S
        for name, program in self._running.items():
            try:
                program.wait(max(0.0, deadline_s - time.monotonic()))
            except subprocess.TimeoutExpired:
                self.tell(f"{name} did not end when asked to")
        self.stop()

    def stop(self) -> None:
        """Kill all that run."""
        for program in self._running.values():
            _kill(program)
        self._running.clear()


def _kill(program: subprocess.Popen[bytes]) -> None:
    with suppress(ProcessLookupError):
        os.killpg(program.pid, signal.SIGKILL)
    program.wait()


def hurt(cluster: ClusterProcesses | None, programs: Programs, draw: random.Random) -> None:
    """Kill a program or, where that is possible, a broker; start it again."""
    programs.start()
    if cluster is None or draw.choice((True, False)):
        programs.kill(draw.choice(sorted(programs.commands)))
        return
    broker = draw.choice(cluster.brokers)
    broker.kill()
    programs.tell(f"broker {cluster.brokers.index(broker)} was killed")
    time.sleep(draw.uniform(0.0, BROKER_IS_GONE_S))
    broker.start()
