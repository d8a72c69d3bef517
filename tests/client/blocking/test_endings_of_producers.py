"""However a program with a producer ends, it delivers its records or exits with a failure."""

import subprocess
import sys

import pytest

from ottla.client import RecordsFailedError
from ottla.client.blocking import Producer
from tests.client.served import ServedCluster

PRELUDE = """
import asyncio, gc, multiprocessing, os, sys, threading
import ottla.client
from ottla.client.blocking import Producer
ADDRESS = sys.argv[1]
def send(*values, **options):
    producer = Producer(ADDRESS, linger_ms=30_000, **options)
    if options:
        producer.begin_transaction()
    for value in values:
        producer.send("web", value)
    return producer
def in_child(target):
    child = multiprocessing.get_context("fork").Process(target=target)
    child.start()
    child.join()
    sys.exit(child.exitcode)
async def forgetful():
    producer = ottla.client.Producer(ADDRESS, linger_ms=30_000)
    await producer.start()
    await producer.send("web", b"a")
def late():
    producer = send(b"a")
    def after_main():
        threading.main_thread().join()
        producer.send("web", b"b")
    threading.Thread(target=after_main).start()
"""


@pytest.fixture
def served():
    with ServedCluster() as cluster:
        cluster.do(lambda fake: setattr(fake.topics["web"][0], "invalid_value", b"bad"))
        yield cluster


def run(served, program):
    command = [sys.executable, "-c", PRELUDE + program, served.bootstrap]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    return ended, served.do(lambda fake: fake.topics["web"][0].committed_values())


@pytest.mark.extended
@pytest.mark.parametrize(
    ("program", "stored"),
    [
        ("send(b'a', b'bad'); gc.collect()", [b"a"]),
        ("send(b'a', transactional_id='t')", []),
        ("asyncio.run(forgetful()); gc.collect()", []),
        ("in_child(lambda: send(b'a', b'bad'))", [b"a"]),
    ],
)
def test_exit_with_a_failed_record_prints_it_and_has_status_120(served, program, stored):
    ended, values = run(served, program)

    assert "RecordsFailedError: 1 record failed" in ended.stderr
    assert (ended.returncode, values) == (120, stored)


@pytest.mark.extended
def test_failed_exit_still_writes_the_files_of_the_program(served, tmp_path):
    path = tmp_path / "file"
    ended, _ = run(served, f"file = open({str(path)!r}, 'w'); file.write('kept'); send(b'bad')")

    assert (ended.returncode, path.read_text()) == (120, "kept")


@pytest.mark.extended
def test_child_of_multiprocessing_delivers_after_its_last_thread(served):
    ended, values = run(served, "in_child(late)")

    assert (ended.returncode, values) == (0, [b"a", b"b"]), ended.stderr


@pytest.mark.extended
def test_failure_before_a_fork_is_reported_only_by_the_parent(served):
    program = "p = send(b'bad')\nif not os.fork(): p.flush(); sys.exit()\nprint(os.wait()[1])"
    ended, _ = run(served, program)

    assert (ended.returncode, ended.stdout) == (120, "0\n")


@pytest.mark.parametrize("end", [Producer.flush, Producer.close])
def test_failure_is_kept_across_a_pause(served, end):
    with Producer(served.bootstrap) as producer:
        producer.send("web", b"bad")
        producer.pause()
        with pytest.raises(RecordsFailedError):
            end(producer)


def test_failure_that_a_handle_has_returned_is_not_raised_again(served):
    with Producer(served.bootstrap) as producer:
        assert producer.send("web", b"bad").exception() is not None
