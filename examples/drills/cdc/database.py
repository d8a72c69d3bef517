"""A PostgreSQL for the demonstration: with a port and a folder of its own, gone afterwards."""

import os
import pwd
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from compat.verdict import NotAvailableError
from ottla.testing.broker_process import free_port

PATIENCE_S = 30


class Database:
    """Runs SQL with ``psql``."""

    def __init__(self, psql: str, port: int) -> None:
        self.address = f"postgres://app@127.0.0.1:{port}/postgres"
        self._psql = [psql, "-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", self.address]

    def run(self, sql: str) -> str:
        """Run statements; return what they print."""
        done = subprocess.run(self._psql, input=sql, stdout=subprocess.PIPE, text=True, check=True)
        return done.stdout.strip()


@contextmanager
def postgres(wal_level: str = "logical") -> Iterator[Database]:
    """Run a server until the end of the block."""
    folders = sorted(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda path: int(path.parts[4]))
    path = os.pathsep.join([os.environ["PATH"], *map(str, reversed(folders))])
    programs = [shutil.which(name, path=path) for name in ("initdb", "postgres", "psql")]
    if None in programs:
        raise NotAvailableError("needs PostgreSQL: sudo apt install postgresql")
    initdb, server, psql = map(str, programs)
    user = _user()
    with tempfile.TemporaryDirectory(prefix="ottla-cdc-") as directory:
        os.chown(directory, pwd.getpwnam(user).pw_uid if user else -1, -1)
        quiet = {"cwd": directory, "user": user, "stdout": subprocess.DEVNULL}
        data = Path(directory, "data")
        subprocess.run(
            [initdb, "-D", data, "-U", "app", "-A", "trust", "--no-sync"], check=True, **quiet
        )
        port = free_port()
        settings = {
            "port": port,
            "listen_addresses": "127.0.0.1",
            "unix_socket_directories": "",
            "wal_level": wal_level,  # the one setting that Debezium needs
            "fsync": "off",
        }
        options = [word for key, value in settings.items() for word in ("-c", f"{key}={value}")]
        with Path(directory, "log").open("w") as log:
            running = subprocess.Popen([server, "-D", data, *options], **{**quiet, "stderr": log})
        try:
            database = Database(psql, port)
            _wait(database)
            yield database
        finally:
            running.terminate()  # waits for clients; a second signal does not
            with suppress(subprocess.TimeoutExpired):
                running.wait(1)
            running.send_signal(2)
            running.wait()


def _user() -> str | None:
    """Return as whom to run it: PostgreSQL refuses to run as root."""
    if os.geteuid() != 0:
        return None
    with suppress(KeyError):
        return pwd.getpwnam("postgres").pw_name
    return "nobody"


def _wait(database: Database) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            database.run("select 1")
        except subprocess.CalledProcessError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)
        else:
            return
