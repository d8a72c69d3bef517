"""PgBouncer in transaction mode, in front of a test's PostgreSQL."""

import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import urlsplit

import psycopg
import pytest

from ottla.testing.broker_process import free_port
from tests.support.polling import wait_until

# Its two connections to the server take turns, so a client rarely gets the same one again.
_SETTINGS = """
[databases]
* = host=127.0.0.1 port={server} user=app
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = 2
min_pool_size = 2
server_round_robin = 1
"""


@contextmanager
def pooled(address):
    """Yield the address of the same database through the pooler."""
    program = shutil.which("pgbouncer", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None:
        pytest.skip("needs PgBouncer: sudo apt install pgbouncer")
    server, port = urlsplit(address).port, free_port()
    through = address.replace(f":{server}/", f":{port}/")

    def responds():
        with suppress(psycopg.OperationalError), psycopg.connect(through) as connection:
            return connection.execute("SELECT 1").fetchone()

    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        (settings := Path(folder, "pool.ini")).write_text(
            _SETTINGS.format(server=server, port=port)
        )
        user = "nobody" if os.geteuid() == 0 else None
        with subprocess.Popen([program, "-q", settings], user=user) as process:
            try:
                wait_until(responds)
                yield through
            finally:
                process.kill()


def changed_settings(address):
    """Return the settings that some client has left behind on the pooler's connections."""
    query = "SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name'"
    with psycopg.connect(address) as first, psycopg.connect(address) as second:
        return {name for each in (first, second) for (name,) in each.execute(query)}
