"""The child process of a loader's task. It exits when the task closes its standard input."""

import logging
import sys
from contextlib import closing

import msgspec

from ottla.common.postgresql.changes import reason_of
from ottla.tools.loading.messages import Batch, Reply, Start


def main() -> int:
    """Reply to each line of the task."""
    logging.basicConfig(format="WARN loader - %(message)s", level=logging.WARNING)
    lines = sys.stdin.buffer
    start = msgspec.json.decode(lines.readline(), type=Start)
    try:
        import psycopg  # noqa: PLC0415 -- an extra
    except ImportError:
        remedy = f"run \"{sys.executable} -m pip install 'psycopg[binary]'\" on its machine"
        _send(Reply(failure=f"the worker's Python has no driver for PostgreSQL; {remedy}"))
        return 1
    from ottla.tools.loading.loader import Loader  # noqa: PLC0415 -- needs the extra

    try:
        with closing(Loader(start)) as loader:
            _send(Reply())
            for line in lines:
                if not line.endswith(b"\n"):  # the worker was killed
                    break
                _send(loader.load(msgspec.json.decode(line, type=Batch)))
    except psycopg.Error as error:
        _send(Reply(failure=f"cannot use the destination: {reason_of(error)}"))
        return 1
    return 0


def _send(reply: Reply) -> None:
    sys.stdout.buffer.write(msgspec.json.encode(reply) + b"\n")
    sys.stdout.buffer.flush()


if __name__ == "__main__":
    sys.exit(main())
