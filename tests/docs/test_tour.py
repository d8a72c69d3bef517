"""Every command of the README and of the tour does what the pages say, typed word by word.

The brokers listen at other ports than a newcomer's, which the environment says, so that the tour
can be run beside them; only ``curl`` needs the port.
"""

import os
import re
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from ottla.testing.broker_process import free_port
from tests.support.repository import ROOT

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

EXPECTED = {
    "ottla up": r"3 brokers are ready",
    "ottla topic create web --partitions 6": r"created topic web with 6 partitions",
    r"printf 'hello\n' | ottla produce web": r"acknowledged: 1 record",
    "ottla consume web --from-beginning --max 1": r"hello",
    """curl -d '{"id": 1}' -H 'content-type: application/json' """
    "localhost:8092/v1/topics/web/records": r'"offset":[01]',
    "ottla topic create ports --partitions 6 --config retention.ms=604800000": r"created topic",
    "ottla produce ports < /etc/services": r"acknowledged: \d+ records",
    "ottla consume ports --from-beginning --max 5 --format '%p %o %v'": r"\A(\d \d+ .*\n){5}\Z",
    "ottla topic describe ports": r"retention.ms\t604800000",
    r"""ottla sql "select regexp_extract(value, '\d/(\w+)', 1) as protocol, count(*) from ports """
    """where protocol <> '' and value not like '#%' """
    """group by 1 order by 2 desc\"""": r"\Atcp\t\d+\nudp\t",
    "ottla topic create logins --partitions 3": r"created topic logins with 3 partitions",
    r"printf 'alice:login\ncarol:login\ndave:login\nalice:logout\n' | ottla produce logins "
    "--key-separator : --header source=tour": r"acknowledged: 4 records",
    "ottla consume logins --from-beginning --json": r'"key": "alice", "value": "logout", '
    r'"headers": \[{"key": "source", "value": "tour"}\]',
    "ottla consume logins --follow": r"\A\Z",
    """echo '{"type": "record", "name": "Sale", "fields": [{"name": "total", "type": "int"}]}' """
    "| ottla schema register sales-value - --type avro": r"version 1",
    r"""printf '{"total": 30}\n{"total": 12}\n' | ottla produce sales""": r"2 records",
    "ottla sql 'select sum(total) from sales'": r"\A42\n",
    "ottla topic create seats --config key.index=true": r"created topic seats",
    "ottla key put seats a1 alice --if-absent": r"\A0\n",
    "ottla key get seats a1": r"\Aalice",
    "ottla cluster status --watch": r"^cluster\t",
    "kill -9 $(cat ~/.local/share/ottla/broker-1/.lock)": r"\A\Z",
    "ottla consume logins --group readers": r"login",
    "ottla group lag readers": r"readers\tlogins\t0\t",
    "ottla log dump ~/.local/share/ottla/broker-0/logins-0 --records": r'key "alice" value "login"',
    "curl -s localhost:8092/metrics | grep ottla_ | head": r"ottla_requests_total",
}
"""What each command prints, in the order of the tour."""

TYPED_ELSEWHERE = (
    "python3 -m venv ~/ottla-env && . ~/ottla-env/bin/activate",
    "pip install '.[standard]'",
    "make up",
    "make test",
    "docker compose up --build",
)
"""These download packages. ``make package``, the gate and ``make containers`` run them."""

WITHOUT_END = ("ottla up", "--follow", "--watch", "--group readers")
"""What ends with Ctrl-C only."""


def commands() -> list[str]:
    """Return what the pages show, without remarks, each command once."""
    pages = [ROOT / "README.md", ROOT / "docs" / "getting-started.md"]
    blocks = [
        block
        for page in pages
        for block in re.findall(r"```sh\n(.*?)```", page.read_text(), re.DOTALL)
    ]
    shown = [line.partition("  #")[0].rstrip() for block in blocks for line in block.splitlines()]
    in_order = dict.fromkeys(["ottla up", *shown])  # the README starts it with `make up`
    return [command for command in in_order if command not in TYPED_ELSEWHERE]


def reserve_ports(count: int, held: ExitStack) -> range:
    """Return consecutive ports that no other test can take until ``held`` is closed."""
    while True:
        first = free_port()
        with suppress(OSError), ExitStack() as holders:
            for port in range(first, first + count):
                holder = holders.enter_context(socket.socket())
                holder.bind(("127.0.0.1", port))
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            held.push(holders.pop_all())
            return range(first, first + count)


class Newcomer:
    """Types commands into shells that have a home of their own."""

    def __init__(self, home: Path, ports: range) -> None:
        self.home = home
        grpc, kafka, self.http = ports[::3]
        self.environment = {
            "HOME": str(home),
            "PATH": f"{ROOT / '.venv' / 'bin'}:{os.environ['PATH']}",
            "OTTLA_BOOTSTRAP": ",".join(f"127.0.0.1:{grpc + index}" for index in range(3)),
            "OTTLA_GRPC_LISTEN": f"127.0.0.1:{grpc}",
            "OTTLA_LISTENERS": f"PLAINTEXT://127.0.0.1:{kafka}",
            "OTTLA_HTTP_LISTEN": f"127.0.0.1:{self.http}",
        }
        self.printed: dict[str, str] = {}
        self._untyped = iter(commands())
        self._open: list[subprocess.Popen[bytes]] = []

    def type_up_to(self, command: str) -> str:
        """Continue the tour through ``command``; return what that printed."""
        while command not in self.printed:
            self.type(next(self._untyped))
        return self.printed[command]

    def type(self, command: str) -> None:
        """Run a command to its end, or until it has printed what is expected of it."""
        process = subprocess.Popen(
            ["bash", "-c", command.replace("localhost:8092", f"localhost:{self.http}")],
            cwd=ROOT,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )
        assert process.stdout is not None
        shown = b""
        if any(sign in command for sign in WITHOUT_END):
            self._open.append(process)
            while not re.search(EXPECTED[command], shown.decode()):
                piece = os.read(process.stdout.fileno(), 65_536)
                assert piece, f"{command} ended: {shown.decode()}"
                shown += piece
            if command != "ottla up":
                shown += self.interrupt(self._open.pop())
        else:
            shown, _ = process.communicate()
            assert process.returncode == 0, f"{command}: {shown.decode()}"
        self.printed[command] = shown.decode()

    def leave(self) -> None:
        while self._open:
            self.interrupt(self._open.pop())

    def interrupt(self, process: subprocess.Popen[bytes]) -> bytes:
        """Press Ctrl-C, which reaches all that belongs to the command; return what came then."""
        os.killpg(process.pid, signal.SIGINT)
        rest, _ = process.communicate()
        return rest


@pytest.fixture(scope="module")
def newcomer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Newcomer]:
    with ExitStack() as held:
        newcomer = Newcomer(tmp_path_factory.mktemp("home"), reserve_ports(9, held))
        yield newcomer
        newcomer.leave()


def test_the_tour_has_the_commands_that_are_tried() -> None:
    assert commands() == list(EXPECTED)


def test_program_of_the_readme_prints_the_record_that_it_sent(newcomer: Newcomer) -> None:
    (program,) = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    newcomer.type_up_to("ottla up")
    program = program.replace("127.0.0.1:7092", newcomer.environment["OTTLA_BOOTSTRAP"])

    done = subprocess.run(
        [sys.executable, "-c", program],
        check=False,
        capture_output=True,
        text=True,
        env=newcomer.environment,
        timeout=60,
    )

    assert (done.returncode, done.stdout, done.stderr) == (0, "b'3 apples'\n", "")


@pytest.mark.parametrize("command", EXPECTED)
@pytest.mark.slow
def test_command_of_the_tour_prints_what_it_is_there_for(newcomer: Newcomer, command: str) -> None:
    printed = newcomer.type_up_to(command)

    assert re.search(EXPECTED[command], printed)
    assert "Traceback" not in printed
