"""What a user does at a shell works with a real broker process, and errors are reported."""

import http.client
import json
import os
import re
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import confluent_kafka
import pytest

from ottla.testing.broker_process import BrokerDidNotStartError, BrokerProcess, free_port
from tests.support.commands import OTTLA, run_ottla

pytestmark = [pytest.mark.slow, pytest.mark.integration, pytest.mark.timeout(120)]

ONE = ("up", "--brokers", "1")
ANY_PORTS = ("--grpc-port", "0", "--kafka-port", "0", "--http-port", "0")


class Shell:
    """Runs ``ottla`` against one broker."""

    def __init__(self, broker: BrokerProcess) -> None:
        self.broker = broker

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "OTTLA_BOOTSTRAP": self.broker.grpc_address}

    def run(self, *arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return run_ottla(
            *arguments, status=None, text=False, input=stdin, env=self.environment, timeout_s=60
        )

    def output(self, *arguments: str, stdin: bytes = b"") -> bytes:
        """Run a command that succeeds; return its standard output."""
        done = self.run(*arguments, stdin=stdin)
        assert done.returncode == 0, done.stderr.decode()
        return done.stdout

    def start(self, *arguments: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(
            [*OTTLA, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env=self.environment,
        )


@pytest.fixture(scope="module")
def shell() -> Iterator[Shell]:
    """A shell and a broker that the tests of this file share; each has topics of its own."""
    with BrokerProcess() as broker:
        yield Shell(broker)


def refusal(*arguments: str | Path, **environment: str) -> tuple[int, str]:
    """Run a command that fails; return its status and the one line that it says."""
    done = run_ottla(
        *arguments,
        status=None,
        stdin=subprocess.DEVNULL,
        env={**os.environ, **environment},
        timeout_s=60,
    )
    complaints = [line for line in done.stderr.splitlines() if line.startswith("ottla: ")]
    assert len(complaints) == 1, done.stderr
    assert "Traceback" not in done.stderr
    return done.returncode, complaints[0]


def read_line(process: subprocess.Popen[bytes]) -> bytes:
    assert process.stdout is not None
    return process.stdout.readline()


# --- Records --------------------------------------------------------------------------


def test_every_byte_of_every_line_comes_back(shell: Shell) -> None:
    lines = [bytes({*range(256)} - {10}), b"", b"\r", b" padded ", "grüß".encode(), b"last"]
    shell.output("topic", "create", "bytes", "--partitions", "1")

    shell.output("produce", "bytes", "--raw", stdin=b"\n".join(lines))

    assert shell.output("consume", "bytes", "--from-beginning") == b"\n".join([*lines, b""])


def test_a_hundred_thousand_lines_are_counted_and_come_back(shell: Shell) -> None:
    lines = b"".join(b"line %d\n" % number for number in range(100_000))
    shell.output("topic", "create", "many", "--partitions", "3")

    produced = shell.run("produce", "many", stdin=lines)
    consumed = shell.output("consume", "many", "--from-beginning")

    assert b"acknowledged: 100,000 records" in produced.stderr
    assert sorted(consumed.splitlines()) == sorted(lines.splitlines())


def test_topic_is_copied_by_way_of_json(shell: Shell) -> None:
    shell.output("topic", "create", "original", "--partitions", "2")
    shell.output(
        "produce", "original", "--key-separator", ":", "--header", "source=tour", "--raw",
        stdin=b"alice:login\nbob:\xff\nalice:logout\n",
    )  # fmt: skip
    original = shell.output("consume", "original", "--from-beginning", "--json")
    shell.output("topic", "create", "copy", "--partitions", "2")

    report = json.loads(shell.output("produce", "copy", "--json", stdin=original))

    copy = shell.output("consume", "copy", "--from-beginning", "--json")
    assert (report["records_acknowledged"], report["records_failed"]) == (3, 0)
    assert sorted(copy.replace(b'"copy"', b'"original"').splitlines()) == sorted(
        original.splitlines()
    )


def test_records_of_one_key_are_in_order_and_show_their_parts(shell: Shell) -> None:
    shell.output("topic", "create", "keys", "--partitions", "4")
    shell.output(
        "produce", "keys", "--key-separator", r"\t", "--header", "h=1", "--compression", "zstd",
        stdin=b"".join(b"k\t%d\n" % number for number in range(100)),
    )  # fmt: skip

    shown = shell.output("consume", "keys", "--from-beginning", "--format", r"%o %k %v %h\n")

    assert shown.splitlines() == [b"%d k %d h=1" % (number, number) for number in range(100)]


@pytest.fixture(scope="module")
def ten(shell: Shell) -> str:
    """A topic with the records 0 to 9, at offsets and times of the same number."""
    shell.output("topic", "create", "ten", "--partitions", "1", "--config", "retention.ms=-1")
    records = [json.dumps({"value": str(n), "timestamp_ms": 1_000_000 + n}) for n in range(10)]
    shell.output("produce", "ten", "--json", stdin="\n".join(records).encode())
    return "ten"


@pytest.mark.parametrize(
    ("arguments", "values"),
    [
        (["--from-beginning"], "0123456789"),
        (["--from-beginning", "--max", "3"], "012"),
        (["--partition", "0", "--offset", "7"], "789"),
        (["--partition", "0", "--offset", "10"], ""),
        (["--offset", "-2"], "89"),
        (["--offset", "-99"], "0123456789"),
        (["--from-timestamp", "1970-01-01T00:16:40.004Z"], "456789"),
        (["--from-timestamp", "1970-01-01T00:16:40.008Z"], "89"),
        (["--from-timestamp", "2030-01-01"], ""),
        (["--from-timestamp", "1h"], ""),
    ],
    ids=lambda each: " ".join(each) if isinstance(each, list) else "",
)
def test_reading_begins_where_set(
    shell: Shell, ten: str, arguments: Sequence[str], values: str
) -> None:
    shown = shell.output("consume", ten, *arguments)

    assert shown.decode().split() == list(values)


def test_offset_that_is_not_there_is_answered_with_those_that_are(shell: Shell, ten: str) -> None:
    status, sentence = refusal(
        "consume", ten, "--partition", "0", "--offset", "11",
        OTTLA_BOOTSTRAP=shell.broker.grpc_address,
    )  # fmt: skip

    assert status == 1
    assert "offset 11 is out of range for ten-0; specify an offset from 0 to 10" in sentence


@pytest.mark.parametrize("start", [[], ["--from-beginning"], ["--offset", "0"]], ids=" ".join)
def test_partition_that_is_not_there_is_answered_with_how_many_are(
    shell: Shell, ten: str, start: list[str]
) -> None:
    status, sentence = refusal(
        "consume", ten, "--partition", "99", *start, OTTLA_BOOTSTRAP=shell.broker.grpc_address
    )

    assert status == 1
    assert "topic 'ten' has no partition 99: it has 1 partition, numbered from 0" in sentence


def test_follow_shows_what_comes_until_interrupted(shell: Shell) -> None:
    shell.output("topic", "create", "live")
    shell.output("produce", "live", stdin=b"before\n")
    follower = shell.start("consume", "live", "--from-beginning", "--follow")
    assert read_line(follower) == b"before\n"

    shell.output("produce", "live", stdin=b"after\n")
    assert read_line(follower) == b"after\n"
    follower.send_signal(signal.SIGINT)

    out, err = follower.communicate(timeout=20)
    assert (follower.returncode, out, err) == (130, b"", b"")


def test_reader_that_goes_away_ends_consume_in_silence(shell: Shell, ten: str) -> None:
    command = f"{' '.join(OTTLA)} consume {ten} --from-beginning --follow | head -1"

    done = subprocess.run(
        ["bash", "-c", command], check=True, capture_output=True, env=shell.environment, timeout=60
    )

    assert (done.stdout, done.stderr) == (b"0\n", b"")


def test_interrupted_produce_flushes_and_reports(shell: Shell) -> None:
    shell.output("topic", "create", "interrupted", "--partitions", "1")
    watcher = shell.start("consume", "interrupted", "--from-beginning", "--follow")
    producer = shell.start("produce", "interrupted", "--json")
    assert producer.stdin is not None
    producer.stdin.write(b'{"value": "one"}\n')
    producer.stdin.flush()
    assert read_line(watcher) == b"one\n"

    producer.send_signal(signal.SIGINT)

    producer.wait(timeout=20)  # with its input still open
    out, err = producer.communicate()
    watcher.kill()
    watcher.communicate()
    assert (producer.returncode, json.loads(out)["records_acknowledged"]) == (130, 1)
    assert b"acknowledged: 1 record" in err


def test_line_that_is_no_record_is_named_and_nothing_that_came_with_it_is_sent(
    shell: Shell,
) -> None:
    done = shell.run("produce", "half", "--key-separator", ":", stdin=b"a:1\nb:2\nplain\n")

    assert done.returncode == 1
    assert b"ottla: line 3 has no key separator ':'" in done.stderr
    assert b"acknowledged" not in done.stderr
    assert done.stderr.endswith(b"(nothing was sent)\n")
    assert shell.output("consume", "half", "--from-beginning") == b""


def test_topic_that_sending_creates_is_named(shell: Shell) -> None:
    first, second = (shell.run("produce", "mistyped", stdin=b"x\n") for _ in range(2))

    assert b"Created topic mistyped with 1 partition.\n" in first.stderr
    assert b"Created" not in second.stderr


def test_topic_named_twice_is_created_once(shell: Shell) -> None:
    created = shell.output("topic", "create", "named-twice", "named-twice")

    assert created.count(b"named-twice") == 1


def test_what_came_before_a_line_that_is_no_record_is_said_to_be_sent(shell: Shell) -> None:
    shell.output("topic", "create", "later")
    watcher = shell.start("consume", "later", "--from-beginning", "--follow")
    producer = shell.start("produce", "later", "--json")
    assert producer.stdin is not None
    producer.stdin.write(b'{"value": "one"}\n')
    producer.stdin.flush()
    assert read_line(watcher) == b"one\n"

    _, err = producer.communicate(b"two\n", timeout=20)

    watcher.kill()
    watcher.communicate()
    assert producer.returncode == 1
    assert b"line 2 is not a JSON object" in err
    assert b"the lines before line 2 were sent; continue with 'tail -n +2'" in err


def produce_file(shell: Shell, content: bytes, *arguments: str) -> tuple[int, str]:
    """Send a file, not a pipe; return the status and the output."""
    with tempfile.TemporaryFile() as file:
        file.write(content)
        file.seek(0)
        done = run_ottla(
            "produce",
            *arguments,
            status=None,
            text=False,
            stdin=file,
            env=shell.environment,
            timeout_s=60,
        )
    return done.returncode, done.stderr.decode()


def test_file_with_a_bad_line_far_behind_is_not_half_sent(shell: Shell) -> None:
    content = b'{"value": "v"}\n' * 100_000 + b"no JSON\n"

    status, said = produce_file(shell, content, "whole", "--json")

    assert (status, "line 100,001 is not a JSON object" in said) == (1, True)
    assert b"whole" not in shell.output("topic", "list")


def test_file_goes_on_where_it_was_when_the_command_began(shell: Shell) -> None:
    with tempfile.TemporaryFile() as file:
        file.write(b"heading\na\nb\n")
        file.flush()
        os.lseek(file.fileno(), 8, os.SEEK_SET)
        run_ottla("produce", "body", stdin=file, env=shell.environment)

    assert shell.output("consume", "body", "--from-beginning") == b"a\nb\n"


def test_text_of_windows_has_keys_and_values_without_marks(shell: Shell) -> None:
    text = "alice:login\r\nbob:login\r\nalice:logout\r\n".encode("utf-8-sig")

    done = shell.run("produce", "windows", "--key-separator", ":", stdin=text)

    assert b"--raw sends every byte" in done.stderr
    shown = shell.output("consume", "windows", "--from-beginning", "--format", "%k=%v.")
    assert shown == b"alice=login.\nbob=login.\nalice=logout.\n"


def test_letter_case_of_a_search_is_ignored_on_request(shell: Shell) -> None:
    shell.output("produce", "names", stdin=b"Ann\nBob\n")
    search = ("consume", "names", "--from-beginning", "--containing", "ann")

    assert (shell.output(*search), shell.output(*search, "--ignore-case")) == (b"", b"Ann\n")


def test_raw_lines_keep_every_byte(shell: Shell) -> None:
    shell.output("produce", "raw", "--raw", stdin=b"\xef\xbb\xbfa\r\n")

    assert shell.output("consume", "raw", "--from-beginning") == b"\xef\xbb\xbfa\r\n"


def test_json_of_powershell_with_a_blank_last_line_arrives_once(shell: Shell) -> None:
    text = '{"value": "größe"}\r\n{"value": "2"}\r\n\r\n'.encode("utf-16")

    report = json.loads(shell.output("produce", "powershell", "--json", stdin=text))

    assert report["records_acknowledged"] == 2
    assert shell.output("consume", "powershell", "--from-beginning") == "größe\n2\n".encode()


def test_long_line_is_sent_where_the_topic_takes_it(shell: Shell) -> None:
    shell.output("topic", "create", "long", "--config", "max.message.bytes=5000000")
    lines = b"before\n" + b"x" * 2_000_000 + b"\nafter\n"

    shell.output("produce", "long", stdin=lines)

    assert shell.output("consume", "long", "--from-beginning") == lines


def test_long_line_is_named_with_what_helps_where_the_topic_does_not_take_it(
    shell: Shell,
) -> None:
    status, said = produce_file(shell, b"before\n" + b"x" * 2_000_000 + b"\nafter\n", "short")

    assert status == 1
    assert "line 2 has a record of 2,000,000 bytes, but topic 'short' accepts 1,048,588" in said
    assert "ottla topic alter short --config max.message.bytes=" in said
    assert shell.output("consume", "short", "--from-beginning") == b""


def test_partition_that_is_not_there_is_refused(shell: Shell) -> None:
    shell.output("topic", "create", "small", "--partitions", "1")

    done = shell.run("produce", "small", "--partition", "1", stdin=b"x\n")

    assert done.returncode == 1
    assert b"has no partition 1" in done.stderr


def test_partition_that_only_a_later_line_wants_is_refused_before_the_first(shell: Shell) -> None:
    shell.output("topic", "create", "two", "--partitions", "2")
    lines = b'{"value": "a", "partition": 1}\n{"value": "b", "partition": 2}\n'

    status, said = produce_file(shell, lines, "two", "--json")

    assert (status, "line 2 cannot be sent: topic 'two' has no" in said) == (1, True)
    assert shell.output("consume", "two", "--from-beginning") == b""


def test_files_are_sent_in_order_each_in_its_own_format(shell: Shell, tmp_path: Path) -> None:
    table, lines = tmp_path / "a.csv", tmp_path / "b.jsonl"
    table.write_bytes("Prices\r\nid;price\r\nä;1,5\r\nb;2\r\n".encode("utf-16"))
    lines.write_text('{"id": "c"}\r\n{"id": "d"}\r\n')

    done = shell.run(
        "produce", "files", str(table), "-", str(lines), "--key-field", "id", stdin=b'{"id": 1}'
    )

    assert b"as CSV, delimiter ';', header in line 2" in done.stderr
    keys = shell.output("consume", "files", "--from-beginning", "--format", "%k")
    assert keys.decode().split() == ["ä", "b", "1", "c", "d"]


def test_error_in_the_second_file_keeps_the_first_from_being_sent(
    shell: Shell, tmp_path: Path
) -> None:
    good, bad = tmp_path / "good.csv", tmp_path / "bad.csv"
    good.write_text("a,b\nx,y\n")
    bad.write_text("a,b\nx,y\nz\n")

    done = shell.run("produce", "neither", str(good), str(bad))

    assert f"{bad}: line 3 has 1 field instead of 2".encode() in done.stderr
    assert b"neither" not in shell.output("topic", "list")


@pytest.mark.parametrize("partitioner", ["consistent_random", "murmur2_random"])
def test_tombstone_goes_to_the_partition_where_librdkafka_put_its_key(
    shell: Shell, partitioner: str
) -> None:
    shell.output("topic", "create", partitioner, "--partitions", "6")
    keys = [b"user-%d" % number for number in range(12)]
    producer = confluent_kafka.Producer(
        {"bootstrap.servers": shell.broker.kafka_address, "partitioner": partitioner}
    )
    for key in keys:
        producer.produce(partitioner, b"value", key=key)
    assert producer.flush(30) == 0

    shell.output("produce", partitioner, "--delete-keys", stdin=b"\n".join(keys))

    shown = shell.output("consume", partitioner, "--from-beginning", "--json")
    records = [json.loads(line) for line in shown.splitlines()]
    assert sum(record["value"] is None for record in records) == len(keys)
    assert len({(record["key"], record["partition"]) for record in records}) == len(keys)


# --- Topics ---------------------------------------------------------------------------


def test_change_to_compaction_that_is_declined_at_a_terminal_is_not_made(shell: Shell) -> None:
    shell.output("produce", "declined", stdin=b"no key")
    keyboard, terminal = os.openpty()
    os.write(keyboard, b"n\n")
    command = [*OTTLA, "cluster", "config", "set", "log.cleanup.policy=compact"]

    done = subprocess.run(
        command, check=False, stdin=terminal, capture_output=True, env=shell.environment, timeout=60
    )

    os.close(keyboard)
    os.close(terminal)
    assert (done.returncode, b"every record without a key" in done.stderr) == (1, True)
    assert b"compact" not in shell.output("topic", "describe", "declined")


def test_topic_is_created_altered_and_deleted(shell: Shell) -> None:
    created = shell.output(
        "topic", "create", "web", "--partitions", "6", "--config", "retention.ms=604800000"
    )
    assert created == b"created topic web with 6 partitions and replication factor 1\n"
    assert b"web\t6\t1\t0\t0\n" in shell.output("topic", "list")

    shell.output("topic", "alter", "web", "--partitions", "8", "--config", "segment.ms=1000")
    (described,) = json.loads(shell.output("topic", "describe", "web", "--json"))
    assert len(described["partitions"]) == 8
    assert described["configs"]["segment.ms"] == {"value": "1000", "source": "DYNAMIC_TOPIC_CONFIG"}

    shell.output("topic", "alter", "web", "--delete-config", "segment.ms")
    facts = shell.output("topic", "describe", "web").decode()
    assert "retention.ms\t604800000\n" in facts
    assert "segment.ms" not in facts

    assert shell.output("topic", "delete", "web") == b"deleted topic web\n"
    assert b"web\t" not in shell.output("topic", "list")


@pytest.mark.parametrize(
    ("arguments", "part"),
    [
        (["create", "a/b"], "has an invalid character; use only"),
        (["create", "x", "--config", "retention.msec=1"], "did you mean retention.ms?"),
        (["create", "x", "--config", "segment.bytes=1"], "it takes a whole number from 14"),
        (["create", "x", "--replication-factor", "3"], "3"),
        (["describe", "absent"], "absent"),
        (["delete", "absent"], "absent"),
        (["alter", "absent", "--partitions", "3"], "absent"),
    ],
    ids=lambda each: " ".join(each) if isinstance(each, list) else "",
)
def test_topic_command_that_cannot_be_done_says_why(
    shell: Shell, arguments: Sequence[str], part: str
) -> None:
    status, sentence = refusal("topic", *arguments, OTTLA_BOOTSTRAP=shell.broker.grpc_address)

    assert (status, part in sentence) == (1, True), sentence


def test_refused_alteration_changes_nothing(shell: Shell) -> None:
    shell.output("topic", "create", "kept", "--partitions", "2")

    done = shell.run("topic", "alter", "kept", "--partitions", "4", "--config", "segment.ms=x")

    (described,) = json.loads(shell.output("topic", "describe", "kept", "--json"))
    assert (done.returncode, len(described["partitions"])) == (1, 2)


def test_topic_that_is_there_is_an_error_unless_that_is_fine(shell: Shell) -> None:
    shell.output("topic", "create", "twice")

    assert shell.run("topic", "create", "twice").returncode == 1
    assert shell.run("topic", "create", "twice", "--if-not-exists").returncode == 0
    assert shell.run("topic", "delete", "never", "--if-exists").returncode == 0


def test_emptied_topic_goes_on_where_it_was(shell: Shell) -> None:
    shell.output("topic", "create", "full", "--partitions", "1")
    shell.output("produce", "full", stdin=b"a\nb\n")

    assert (
        b"there is no terminal to confirm at; add --yes"
        in shell.run("topic", "empty", "full").stderr
    )
    emptied = shell.output("topic", "empty", "full", "--yes")

    shell.output("produce", "full", stdin=b"c\n")
    assert emptied == b"deleted 2 records of topic full\n"
    assert shell.output("consume", "full", "--from-beginning", "--format", "%o %v") == b"2 c\n"


def test_topic_is_emptied_of_what_is_older_than_a_time(shell: Shell) -> None:
    lines = b"".join(b'{"value": "%d", "timestamp_ms": %d}\n' % (n, n) for n in range(4))
    shell.output("topic", "create", "aged", "--config", "retention.ms=-1")  # these are of 1970
    shell.output("produce", "aged", "--json", stdin=lines)

    shell.output("topic", "empty", "aged", "--before", "1970-01-01T00:00:00.003Z", "--yes")

    assert shell.output("consume", "aged", "--from-beginning") == b"3\n"


def test_consume_does_not_create_the_topic_it_cannot_find(shell: Shell) -> None:
    status, sentence = refusal(
        "consume", "unheard-of", "--from-beginning", OTTLA_BOOTSTRAP=shell.broker.grpc_address
    )

    assert (status, "unheard-of" in sentence) == (1, True)
    assert b"unheard-of" not in shell.output("topic", "list")


# --- ottla up -------------------------------------------------------------------------


def http_get(broker: BrokerProcess, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", broker.http_port, timeout=10)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


def test_ready_line_says_what_listens_where(tmp_path: Path) -> None:
    with BrokerProcess(data_directory=tmp_path) as broker:
        ready = broker.ready_line
        assert ready["status"] == "ready"
        assert ready["grpc"] == broker.grpc_address
        assert ready["http"] == f"127.0.0.1:{broker.http_port}"
        assert ready["data"] == str(tmp_path / "broker-0")
        assert ready["pid"] == broker.pid
        assert http_get(broker, "/readyz") == (200, "ok\n")


def test_http_port_shows_figures_and_health(shell: Shell, ten: str) -> None:
    status, figures = http_get(shell.broker, "/metrics")

    assert status == 200
    assert f'ottla_produced_records_total{{topic="{ten}"}} 10.0' in figures
    assert re.search(rf'ottla_partition_high_watermark{{.*topic="{ten}"}} 10\.0', figures)
    assert http_get(shell.broker, "/healthz") == (200, "ok\n")


def test_port_0_is_any_free_port(tmp_path: Path) -> None:
    broker = BrokerProcess(data_directory=tmp_path, grpc_port=0, kafka_port=0, http_port=0)
    with broker:
        for server in ("grpc", "kafka", "http"):
            host, _, port = str(broker.ready_line[server]).rpartition(":")
            with socket.create_connection((host, int(port)), timeout=10) as connection:
                assert connection.getpeername()[1] == int(port) != 0


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_broker_stops_well_and_keeps_everything(tmp_path: Path, number: signal.Signals) -> None:
    with BrokerProcess(data_directory=tmp_path / "data") as broker:
        shell = Shell(broker)
        shell.output("topic", "create", "kept", "--config", "retention.ms=-1")
        shell.output("produce", "kept", stdin=b"one\ntwo\n")

        stop = broker.stop if number is signal.SIGTERM else broker.interrupt
        assert stop() == 0
        broker.start()

        assert shell.output("consume", "kept", "--from-beginning") == b"one\ntwo\n"
        assert b"retention.ms\t-1\n" in shell.output("topic", "describe", "kept")
        assert broker.stop() == 0
        assert shell.run("log", "dump", str(tmp_path / "data/broker-0/kept-0")).returncode == 0


def test_ephemeral_broker_leaves_nothing_behind(tmp_path: Path) -> None:
    with BrokerProcess(environment={"TMPDIR": str(tmp_path)}) as broker:
        Shell(broker).output("topic", "create", "gone")
        assert list(tmp_path.iterdir())

        assert broker.stop() == 0

        assert list(tmp_path.iterdir()) == []


def test_text_says_how_to_go_on_and_how_to_stop(tmp_path: Path) -> None:
    port, kafka_port, http_port = free_port(), free_port(), free_port()
    ports = [
        *("--grpc-port", str(port), "--kafka-port", str(kafka_port)),
        *("--http-port", str(http_port)),
    ]
    process = subprocess.Popen(
        [*OTTLA, *ONE, "--data", tmp_path, *ports],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    )
    assert process.stdout is not None
    lines: list[str] = []
    while not (lines and lines[-1].startswith("Stop")):
        lines.append(process.stdout.readline().decode())
        assert lines[-1], "it ended before it was ready"
    process.send_signal(signal.SIGINT)
    process.communicate(timeout=20)

    text = "".join(lines)
    assert process.returncode == 0
    assert "broker 0 is ready" in text
    assert f"gRPC  127.0.0.1:{port}\n" in text
    assert f"Kafka 127.0.0.1:{kafka_port}\n" in text
    assert f"HTTP  http://127.0.0.1:{http_port}" in text
    assert f"data  {tmp_path / 'broker-0'}\n" in text
    assert f"Try   ottla topic create web --bootstrap 127.0.0.1:{port}\n" in text


def test_held_data_directory_is_refused(tmp_path: Path) -> None:
    with BrokerProcess(data_directory=tmp_path):
        status, sentence = refusal(*ONE, "--data", tmp_path, *ANY_PORTS)

    assert status == 1
    assert str(tmp_path / "broker-0") in sentence
    assert re.search(
        r"is held by process \d+; stop that broker, or give this one its own data", sentence
    )


def test_taken_port_is_refused_with_a_free_one() -> None:
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.listen()
        taken = holder.getsockname()[1]

        status, sentence = refusal(*ONE, "--ephemeral", "--grpc-port", str(taken))

    assert status == 1
    assert f"gRPC port {taken} is already in use" in sentence
    assert re.search(r"--grpc-port \d+ is free", sentence)


def test_taken_kafka_port_is_refused_with_a_free_one() -> None:
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.listen()
        taken = holder.getsockname()[1]

        status, sentence = refusal(
            *ONE, "--ephemeral", "--grpc-port", "0", "--kafka-port", str(taken), "--http-port", "0"
        )

    assert status == 1
    assert f"Kafka port {taken} is already in use" in sentence
    assert re.search(r"--kafka-port \d+ is free", sentence)


def test_configuration_comes_from_file_environment_and_flags(tmp_path: Path) -> None:
    (tmp_path / "ottla.toml").write_text("num.partitions = 2\nlog.retention.hours = 1\n")
    with BrokerProcess(
        data_directory=tmp_path / "data",
        arguments=["--config", str(tmp_path / "ottla.toml"), "--set", "num.partitions=4"],
        environment={"OTTLA_NUM_PARTITIONS": "3", "OTTLA_LOG_SEGMENT_BYTES": "2097152"},
    ) as broker:
        shell = Shell(broker)
        shell.output("topic", "create", "web")
        (described,) = json.loads(shell.output("topic", "describe", "web", "--json"))

    assert len(described["partitions"]) == 4
    assert described["configs"]["retention.ms"] == {
        "value": "3600000",
        "source": "STATIC_BROKER_CONFIG",
    }
    assert described["configs"]["segment.bytes"] == {
        "value": "2097152",
        "source": "STATIC_BROKER_CONFIG",
    }


def test_bad_configuration_starts_nothing(tmp_path: Path) -> None:
    (tmp_path / "ottla.toml").write_text("num.partitionz = 2\n")

    with pytest.raises(BrokerDidNotStartError, match=r"did you mean num\.partitions\?"):
        BrokerProcess(arguments=["--config", str(tmp_path / "ottla.toml")]).start()


def test_directory_that_cannot_be_made_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()

    status, sentence = refusal(*ONE, "--data", tmp_path / "file" / "below", *ANY_PORTS)

    assert status == 1
    assert str(tmp_path / "file") in sentence


def test_broker_that_is_not_there_is_said_to_be_unreachable() -> None:
    started = time.monotonic()

    status, sentence = refusal("topic", "list", "--bootstrap", f"127.0.0.1:{free_port()}")

    assert status == 1
    assert "no broker responded" in sentence
    assert "'ottla up' starts one" in sentence
    assert time.monotonic() - started < 15
