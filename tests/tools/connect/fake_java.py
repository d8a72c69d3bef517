"""What ``ottla connect up`` starts, without Java: a worker with a connector that has failed.

After SIGUSR1, the worker hangs when it is asked to stop.
"""

import re
import signal
import sys
from pathlib import Path

from tests.tools.connect.fake_worker import FakeWorker


class TellingWorker(FakeWorker):
    """Tells on standard error what it is asked to do."""

    def answer(self, method, path, document):
        if method == "POST":
            sys.stderr.write(f"{method} {path}\n")
        return super().answer(method, path, document)


if __name__ == "__main__":
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM, signal.SIGUSR1})
    properties = Path(sys.argv[-1]).read_text()
    port = re.search(r"^listeners=http://127\.0\.0\.1:(\d+)$", properties, re.MULTILINE)[1]
    with TellingWorker(int(port)) as worker:
        worker.configs["shop"], worker.states["shop"] = {}, "RUNNING"
        worker.fail("shop", "a.B: no such slot")
        if signal.sigwait({signal.SIGTERM, signal.SIGUSR1}) == signal.SIGUSR1:
            signal.sigwait({signal.SIGTERM})
            sys.stderr.write("stopping\n")
            signal.pause()
