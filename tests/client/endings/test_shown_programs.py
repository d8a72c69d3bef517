"""The consumers of the README and the manual, and ``ottla consume``, lose no record as they end.

The programs run as they are shown, with a ``print`` that ends them at one of its calls.
"""

import re
import signal
import subprocess
import sys

import pytest

from ottla.client.blocking import Producer
from tests.client.endings.judge import SETTINGS, finished_in, successor_begins_at
from tests.client.endings.programs import HEAD
from tests.support.repository import ROOT
from tests.support.worker_programs import PATIENCE_S, running

pytestmark = [pytest.mark.integration, pytest.mark.slow, pytest.mark.ottla(settings=SETTINGS)]


ENDINGS = {
    "exception": "raise ConnectionError('the database is down')",
    "ctrl-c": "send('SIGINT')",
    "sigterm": "send('SIGTERM')",
    "kill": "send('SIGKILL')",
}

PRINT = """
calls = iter(range(1_000_000))

def print(*_):
    if (number := next(calls)) == {at}:
        os.write(1, b"ending\\n")
        {ending}
    finish(number)
"""


def shown_consumers():
    """Yield each program with a consumer of ``ottla.client``."""
    pages = {ROOT / "README.md", *(ROOT / "docs").glob("*.md")}
    pages.remove(ROOT / "docs" / "tutorial.md")  # its programs need each other, and have a test
    for page in sorted(pages):
        for number, source in enumerate(
            re.findall(r"```python\n(.*?)```", page.read_text(), re.DOTALL)
        ):
            if re.search(r"from ottla\.client\S* import .*Consumer", source) and "print(" in source:
                yield f"{page.name}-{number}", source


SHOWN = dict(shown_consumers())
MEMBERS = {name: source for name, source in SHOWN.items() if "group_id=" in source}


def run(directory, broker, source, ending, *, at):
    source = HEAD + PRINT.format(at=at, ending=ending) + source
    source = source.replace("127.0.0.1:7092", broker.grpc)
    with running(directory, "-c", source, "", "", "{}") as program:
        program.process.wait(PATIENCE_S)
        output = program.output.read_text()
    assert "ending" in output.splitlines()
    return finished_in(output)


def send(broker, topic, count):
    with Producer(broker.grpc) as producer:
        for number in range(count):
            producer.send(topic, b"%d" % number)


@pytest.mark.parametrize("ending", ENDINGS)
@pytest.mark.parametrize("name", MEMBERS)
def test_successor_of_a_shown_member_begins_where_the_page_promises(
    name, ending, ottla_broker, tmp_path
):
    source = MEMBERS[name]
    group = re.search(r'group_id="(\w+)"', source)[1]
    topic = re.search(r'Consumer\(\s*"(\w+)"', source)[1]
    is_transactional = "transactional_id" in source  # it prints once, after its transaction
    reads_one = "next(" in source or "break" in source
    at = 0 if is_transactional or reads_one else 2
    send(ottla_broker, ottla_broker.topic(topic), 10)

    finished = run(tmp_path, ottla_broker, source, ENDINGS[ending], at=at)
    send(ottla_broker, topic, 1)
    begin = successor_begins_at(ottla_broker.grpc, topic, group)

    if is_transactional or "enable_auto_commit=False" in source:
        assert begin == 10  # it has committed before it printed
    elif "signal.signal" in source and ending in {"ctrl-c", "sigterm"}:
        assert begin == len(finished) == 10
    else:
        assert begin <= len(finished)


@pytest.mark.parametrize("ending", ["exception", "ctrl-c"])
@pytest.mark.parametrize("name", sorted(SHOWN.keys() - MEMBERS.keys()))
def test_shown_consumer_without_a_group_ends(name, ending, ottla_broker, tmp_path):
    run(tmp_path, ottla_broker, SHOWN[name], ENDINGS[ending], at=0)

    output = (tmp_path / "output").read_text()
    assert output.splitlines()[-1].startswith(("ConnectionError: the data", "KeyboardInterrupt"))


@pytest.mark.parametrize("ending", ["SIGINT", "SIGTERM", "SIGKILL", "closed pipe"])
def test_successor_of_the_consume_command_gets_every_unprinted_record(ending, ottla_broker):
    topic = ottla_broker.topic()
    with Producer(ottla_broker.grpc) as producer:
        for _ in range(1_000):  # more than a pipe holds
            producer.send(topic, "x" * 999)
    command = ["consume", topic, "--group", topic]
    command += ["--bootstrap", ottla_broker.grpc]
    with subprocess.Popen(
        [sys.executable, "-m", "ottla", *command], stdout=subprocess.PIPE
    ) as process:
        printed = process.stdout.readline()
        if ending == "closed pipe":
            process.stdout.close()
        else:
            process.send_signal(getattr(signal, ending))
            printed += process.stdout.read()
    send(ottla_broker, topic, 1)

    assert successor_begins_at(ottla_broker.grpc, topic) <= printed.count(b"\n")
