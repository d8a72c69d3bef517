"""The load tool hides neither a stall nor a refusal."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from benchmarks.load import tool
from benchmarks.load.tool import BenchmarkError, Load
from ottla.model.replacing import replace

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        sys.platform != "linux" or not shutil.which("cc"), reason="needs Linux and a C compiler"
    ),
]


@pytest.fixture(scope="module")
def load(tmp_path_factory):
    program = tmp_path_factory.mktemp("load") / "load"
    folder = Path(tool.__file__).parent
    sources = (folder / "main.c", Path(__file__).with_name("stalling_driver.c"))
    subprocess.run(["cc", "-pthread", "-I", folder, "-o", program, *sources], check=True)
    return Load(program=program, addresses="", topic="open")


def test_stall_counts_for_every_record_that_was_due_meanwhile(load):
    taken_ms = load.latencies_ms("paced", seconds=0.25, rate=1_000)

    assert len(taken_ms) == 250
    assert sum(each >= 100 for each in taken_ms) >= 100


def test_throughput_is_of_all_records_and_all_the_time(load):
    moved = load.produce(records=2_500)

    assert (moved.records, moved.megabytes) == (2_500, 0.25)
    assert moved.seconds >= 0.2


def test_refused_record_gives_no_figure(load):
    with pytest.raises(BenchmarkError, match="the topic is closed"):
        replace(load, topic="closed").produce(records=1)
