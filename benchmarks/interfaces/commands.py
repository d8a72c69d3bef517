"""Measurements of the command line, from a command's start to its exit."""

import json
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from benchmarks.interfaces.inputs import Event, Record, Tally
from benchmarks.interfaces.records import Round, timed
from benchmarks.interfaces.site import Site, check_equal
from benchmarks.load.programs import Figures
from benchmarks.load.tool import BenchmarkError
from benchmarks.systems.system import PATIENCE_S

_FLOOR: Final = (sys.executable, "-P", str(Path(__file__).with_name("floors.py")))
_QUERY: Final = "select country, sum(amount) from {} group by country"


class _Line(msgspec.Struct):
    """A record in the format of ``--json``."""

    key: str
    value: str
    headers: list[dict[str, str]]

    @classmethod
    def of(cls, record: Record) -> _Line:
        headers = [{"key": name, "value": content.decode()} for name, content in record.headers]
        return cls(record.key.decode(), record.value.decode(), headers)

    def record(self) -> Record:
        headers = [(each["key"], each["value"].encode()) for each in self.headers]
        return Record(self.key.encode(), self.value.encode(), headers)


@contextmanager
def produce(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """``ottla produce --json`` sends a file."""
    file, written = site.run.directory / f"produce-{records}.jsonl", Tally()
    file.write_bytes(msgspec.json.Encoder().encode_lines(map(_Line.of, site.run.records(records))))
    in_file = Tally.of(site.run.records(records))

    def one_round() -> Figures:
        nonlocal written
        written = written.plus(in_file)
        if via == "command":
            return _time(site, _ottla(site, "produce", topic, str(file), "--json"), records)
        return _time(site, [*_FLOOR, "produce", _settings(site), topic, str(file)], records)

    with site.topic() as topic:
        yield one_round
        site.check_stored(topic, written)


@contextmanager
def consume(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """``ottla consume --json`` prints a whole topic into a file."""

    def one_round() -> Figures:
        command = _ottla(site, "consume", topic, "--from-beginning", "--json")
        floor = [*_FLOOR, "consume", _settings(site), topic, str(records)]
        figures = _time(site, command if via == "command" else floor, records)
        printed = msgspec.json.Decoder(_Line).decode_lines(_output(site).read_bytes())
        check_equal(stored, Tally.of(line.record() for line in printed))
        return figures

    stored = Tally.of(site.run.records(records))
    with site.backlog(site.run.records(records)) as topic:
        yield one_round


@contextmanager
def sql(site: Site, via: str, *, records: int) -> Iterator[Round]:
    """``ottla sql`` adds up a field by groups. The floor reads the values from a local file."""
    values = [each.value for each in site.run.records(records)]
    file, sums = site.run.directory / f"values-{records}.jsonl", Counter[str]()
    file.write_bytes(b"\n".join(values))
    for event in map(msgspec.json.Decoder(Event).decode, values):
        sums[event.country] += event.amount

    def one_round() -> Figures:
        command = _ottla(site, "sql", _QUERY.format(f'"{topic}"'), "--history")
        floor = [*_FLOOR, "sql", _QUERY.format(f"'{file}'")]
        figures = _time(site, command if via == "command" else floor, records)
        rows = map(str.split, _output(site).read_text().splitlines())
        check_equal(dict(sums), {country: int(total) for country, total in rows})
        return figures

    with site.backlog(site.run.records(records) if via == "command" else ()) as topic:
        yield one_round


def _ottla(site: Site, *arguments: str) -> list[str]:
    command = [*site.system.python, "-m", "ottla", *arguments]
    command += ["--bootstrap", site.addresses("command")]
    if login := site.login:
        command += ["--ssl-ca-location", login["ssl.ca.location"], "--user", login["sasl.username"]]
        command = ["env", f"OTTLA_PASSWORD={login['sasl.password']}", *command]
    return command


def _settings(site: Site) -> str:
    return json.dumps(site.librdkafka())


def _output(site: Site) -> Path:
    return site.run.directory / "output"


def _time(site: Site, command: Sequence[str], records: int) -> Figures:
    with _output(site).open("wb") as output:
        began_s = time.perf_counter()
        try:
            subprocess.run(
                command, stdout=output, stderr=subprocess.PIPE, timeout=PATIENCE_S, check=True
            )
        except (subprocess.CalledProcessError, subprocess.TimeoutExpired) as error:
            said = (error.stderr or b"").decode(errors="replace")[-2_000:]
            raise BenchmarkError(f"the command failed or timed out: {said}") from error
        return timed(records, time.perf_counter() - began_s)
