"""Do the main job with the Ottla that is installed: a broker up, records in, the same records out.

By the command line and by the Python client. The argument says what this is a trial of. With
the tour's page as a second argument, it runs the tour's query instead, which needs an extra.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from importlib.metadata import version
from pathlib import Path

from ottla.client.blocking import Admin, Consumer, Producer

OTTLA = str(Path(sys.executable).parent / "ottla")
ANY_PORTS = ("--grpc-port", "0", "--kafka-port", "0", "--http-port", "0")
LINES = [b"one", b"two", b"three"]


def main() -> None:
    """Start a broker of its own, use it, and end it."""
    up = subprocess.Popen(
        [OTTLA, "up", "--brokers", "1", "--ephemeral", "--json", *ANY_PORTS],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
    )
    assert up.stdout is not None
    try:
        ready = up.stdout.readline()
        assert ready, up.communicate()[1].decode()
        for job in (by_sql,) if sys.argv[2:] else (by_command_line, by_client, without_the_extra):
            job(json.loads(ready)["grpc"])
        assert up.poll() is None, "the broker has ended"
    finally:
        up.terminate()
        _, output = up.communicate(timeout=30)
    assert up.returncode == 0, output.decode()
    print(f"{sys.argv[1]}: works, with protobuf {version('protobuf')}, grpcio {version('grpcio')}")


def by_command_line(address: str) -> None:
    """Produce and consume as the README's tour does."""

    def ottla(*arguments: str, stdin: bytes = b"") -> bytes:
        command = [OTTLA, "--bootstrap", address, *arguments]
        return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, check=True).stdout

    ottla("topic", "create", "tour")
    ottla("produce", "tour", stdin=b"\n".join(LINES) + b"\n")
    read = ottla("consume", "tour", "--from-beginning", "--max", "3", "--format", "%v")
    assert read.splitlines() == LINES, read


def by_client(address: str) -> None:
    """Produce, consume as a member of a group, delete the topic."""
    with Producer(address, compression_type="zstd") as producer:
        for line in LINES:
            producer.send("web", line)
    with Consumer(
        "web", bootstrap_servers=address, group_id="readers", auto_offset_reset="earliest"
    ) as consumer:
        assert [consumer.getone().value for _ in LINES] == LINES
    with Admin(address) as admin:
        admin.delete_topics(["web"])
        assert admin.list_topics() == ["tour"]


def by_sql(address: str) -> None:
    """Type the tour's commands for its topic ``ports``, which end with a query."""
    lines = Path(sys.argv[2]).read_text().splitlines()
    typed = [line for line in lines if re.match(r"ottla (topic create|produce|sql) .*ports", line)]
    path = f"{Path(OTTLA).parent}:{os.environ['PATH']}"
    environment = os.environ | {"OTTLA_BOOTSTRAP": address, "PATH": path}
    printed = subprocess.check_output(["sh", "-ec", "\n".join(typed)], env=environment, text=True)
    tcp = re.findall(r"(?m)^[^#\n].*?\d/(\w+)", Path("/etc/services").read_text()).count("tcp")
    assert f"tcp\t{tcp}" in printed.splitlines(), printed


def without_the_extra(address: str) -> None:
    """Check that schemas and SQL say what to install, and do not blame their input."""
    command = [OTTLA, "--bootstrap", address, "sql", "from tour"]
    done = subprocess.run(command, capture_output=True, check=False)
    assert done.stderr.endswith(b"pip install 'ottla[tables]'\n"), done
    command = [OTTLA, "--bootstrap", address, "schema", "register", "web-value", "-"]
    done = subprocess.run(
        [*command, "--type", "avro"], input=b'"int"', capture_output=True, check=False
    )
    assert done.returncode == 1, done
    assert b"pip install 'ottla[schemas]'" in done.stderr, done


if __name__ == "__main__":
    main()
