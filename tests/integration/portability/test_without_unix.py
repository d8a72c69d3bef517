"""Clients and client commands work without Unix's facilities, and other commands say why not.

This imitates Windows; it cannot show how its files, consoles and sockets behave.
"""

import signal
import subprocess
import sys

import pytest

from ottla.client.blocking import Consumer
from tests.support.repository import ROOT
from tests.support.worker_programs import running

PRELUDE = (
    f"import sys; sys.path.append({str(ROOT)!r})\n"
    "import tests.integration.portability.without_unix\n"
)
OTTLA = "from ottla.__main__ import main; main()"

pytestmark = [pytest.mark.integration, pytest.mark.timeout(180)]


def run(program, *arguments, directory=None, first=""):
    command = [sys.executable, "-c", first + PRELUDE + program, *arguments]
    done = subprocess.run(
        command, cwd=directory, capture_output=True, text=True, check=False, timeout=120
    )
    assert (done.returncode, "Traceback" in done.stderr) == (0, False), done.stderr
    return done.stdout + done.stderr


@pytest.mark.slow
def test_every_module_of_the_client_and_its_commands_loads():
    unix_only = ("server", "archive", "backup", "erase", "mirror")
    unix_only += ("log.commands", "connect.up")
    on_servers = ("admission", "backup_service", "checks", "converge", "install", "machine")
    on_servers += ("membership", "running", "start_checks", "waiting")
    unix_only += tuple(f"deployment.{each}" for each in on_servers)
    files = [
        file for each in ("client", "cli") for file in (ROOT / "ottla" / each).rglob("[!_]*.py")
    ]
    names = [".".join(file.relative_to(ROOT).with_suffix("").parts) for file in files]
    names = [name for name in names if not name.removeprefix("ottla.cli.").startswith(unix_only)]

    run("for name in sys.argv[1:]: __import__(name)", *names)


def test_commands_that_need_unix_say_so():
    commands = (
        "up",
        "broker",
        "health",
        "archive",
        "backup",
        "restore",
        "erase",
        "mirror",
        "log",
        "connect up",
    )

    output = run(
        "from ottla.cli.main import run\nfor each in sys.argv[1:]: assert run(each.split()) == 1",
        *commands,
    )

    assert output.count("needs Linux or another Unix; run it in WSL") == len(commands)


CLIENTS = """
import signal
from ottla.client.blocking import Admin, Consumer, Producer, Worker
address = sys.argv[1]
with Admin(address) as admin:
    admin.create_queue("jobs")
with Producer(address, compression_type="zstd") as producer:
    producer.send_and_wait("jobs", bytes(900_000))
with Consumer("jobs", bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
    assert consumer.getone().value == bytes(900_000)
def job(value: bytes):
    signal.raise_signal(signal.SIGINT)
Worker("jobs", job, bootstrap_servers=address).run()
"""


@pytest.mark.slow
def test_clients_send_read_and_run_jobs(ottla_broker):
    run(CLIENTS, ottla_broker.grpc)


@pytest.mark.slow
def test_celery_sends_a_task(ottla_shared_broker):
    queue = ottla_shared_broker.queue()
    program = "import celery, ottla.celery\n"
    program += "celery.Celery(broker=sys.argv[1]).send_task('a', queue=sys.argv[2])"

    first = "import celery.app.base, celery.app.amqp\n"  # they choose by the platform's name
    run(program, f"ottla://{ottla_shared_broker.grpc}", queue.name, first=first)

    assert queue.describe().waiting == 1


@pytest.mark.slow
def test_profile_with_a_password_needs_no_file_mode(tmp_path):
    (tmp_path / "profile.toml").write_text('username = "ada"\npassword = "secret"\n')
    (tmp_path / "profile.toml").chmod(0o666)

    run(
        "from ottla.client.blocking import Admin; Admin(profile=sys.argv[1])",
        tmp_path / "profile.toml",
    )


@pytest.mark.slow
def test_commands_work_with_a_cluster(ottla_broker, tmp_path):
    (tmp_path / "a.proto").write_text('syntax = "proto3"; message Click { string page = 1; }')
    (tmp_path / "a.jsonl").write_text('{"page": "/start"}\n')

    def ottla(*words):
        return run(OTTLA, "--bootstrap", ottla_broker.grpc, *words, directory=tmp_path)

    ottla("topic", "create", "web")
    ottla("schema", "register", "web-value", "a.proto")
    ottla("produce", "web", "a.jsonl", "--schema")

    assert "/start" in ottla("consume", "web", "--from-beginning")
    assert "/start" in ottla("sql", "select page from web")
    for command in (
        "cluster status",
        "queue list",
        "group list",
        "schema list",
        "doctor",
        "certs create --out certs",
        "server plan --help",
    ):
        ottla(*command.split())


@pytest.mark.slow
def test_ctrl_c_ends_produce_with_its_summary(ottla_shared_broker, ottla_topic, tmp_path):
    address = ottla_shared_broker.grpc
    endless = (
        "import os; source, sink = os.pipe(); os.dup2(source, 0); os.write(sink, b'a\\n' * 999)\n"
    )
    arguments = ("-c", PRELUDE + endless + OTTLA, "--bootstrap", address, "produce", ottla_topic)
    with (
        running(tmp_path, *arguments) as program,
        Consumer(ottla_topic, bootstrap_servers=address, auto_offset_reset="earliest") as consumer,
    ):
        consumer.getone()

        assert program.end(signal.SIGINT) == 130
    assert "999 records" in program.output.read_text()
