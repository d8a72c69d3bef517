"""The soak test fails for wrong records, idle features and growth, and passes a healthy run."""

import mmap
import os
import random
from collections import Counter
from contextlib import suppress

import pytest

from compat.verdict import NOT_RUN_STATUS
from ottla.testing.cluster_processes import ClusterProcesses
from tests.checks.soak import visitors
from tests.checks.soak.ledger import ABORTED, OUTSTANDING_MAX, Ledger, SoakError
from tests.checks.soak.measurements import DISK, MEMORY, MIRROR, STEADY, judge, measure
from tests.checks.soak.mirroring import MirroredLedger
from tests.checks.soak.run import FEATURES, require_progress
from tests.checks.soak.small_bounds import copy_with_small_bounds


@pytest.fixture
def ledger():
    return Ledger("orders")


def acknowledged(ledger, count):
    with ledger.sending(count) as values:
        return values


def test_acknowledged_record_that_never_arrives_is_lost(ledger):
    ledger.receive(acknowledged(ledger, 2)[1], 0, 0)
    with pytest.raises(SoakError, match=r"lost, first \[0\]"):
        ledger.close()


def test_unacknowledged_record_may_arrive_or_not(ledger):
    with suppress(TimeoutError), ledger.sending(2) as values:
        raise TimeoutError
    ledger.receive(values[0], 0, 0)
    assert (ledger.received, ledger.missing) == (1, [])


def test_record_may_arrive_before_its_acknowledgement_and_be_read_again(ledger):
    with ledger.sending(1) as (value,):
        ledger.receive(value, 0, 0)
    ledger.receive(value, 0, 0)
    assert (ledger.received, ledger.missing) == (1, [])


@pytest.mark.parametrize(("number", "offset", "fault"), [(1, 2, "duplicate"), (0, 0, "skipped")])
def test_record_that_is_stored_twice_or_read_out_of_order_fails(ledger, number, offset, fault):
    values = acknowledged(ledger, 2)
    ledger.receive(values[1], 0, 1)
    with pytest.raises(SoakError, match=fault):
        ledger.receive(values[number], 0, offset)


def test_aborted_damaged_foreign_and_unsent_records_fail(ledger):
    damaged = acknowledged(ledger, 1)[0][:-1]
    foreign, unsent = acknowledged(Ledger("other"), 1)[0], acknowledged(Ledger("orders"), 2)[1]
    for value in (ABORTED, damaged, foreign, unsent):
        with pytest.raises(SoakError, match="never sent"):
            ledger.receive_job(value)


def test_only_records_that_have_not_arrived_count_towards_the_bound(ledger):
    ledger.receive_job(acknowledged(ledger, OUTSTANDING_MAX)[0])
    acknowledged(ledger, 1)
    with pytest.raises(SoakError, match="have not arrived"):
        acknowledged(ledger, 1)


def test_mirrored_record_must_keep_its_offset():
    ledger = MirroredLedger("copy")
    first, second = acknowledged(ledger, 2)
    ledger.receive(first, 0, 0)
    with pytest.raises(SoakError, match="copied to offset 2"):
        ledger.receive(second, 0, 2)


def test_feature_that_stops_working_fails():
    with pytest.raises(SoakError, match=r"no work: jobs$"):
        require_progress(Counter(["jobs"]), Counter(FEATURES))


def status(shape, minutes=120, of=(MEMORY, STEADY)):
    noise = random.Random(1)
    points = [(tick / 12, 100 + shape(tick / 12) + noise.random()) for tick in range(12 * minutes)]
    return judge({of: points}, minutes)


LEVEL = {
    "constant": lambda minute: 0,
    "an hour of warm-up": lambda minute: min(minute, 60),
    "fast sawtooth": lambda minute: minute % 7 * 3,
    "slow sawtooth": lambda minute: minute % 31,
    "spike": lambda minute: 80 * (110 < minute < 111),
}
GROWING = {
    "6 MB per hour": lambda minute: minute / 10,
    "under a sawtooth": lambda minute: minute % 7 * 3 + minute / 10,
    "ever more slowly": lambda minute: 3 * minute**0.5,
    "only at the end": lambda minute: max(0, minute - 110),
    "after a high start": lambda minute: 50 if minute < 20 else minute / 10,
}


@pytest.mark.parametrize("name", LEVEL)
def test_level_measurement_passes(name):
    assert status(LEVEL[name]) == 0


@pytest.mark.parametrize("name", GROWING)
def test_growing_measurement_fails(name):
    assert status(GROWING[name]) == 1


@pytest.mark.parametrize("of", [(DISK, "broker 1"), (MEMORY, MIRROR)], ids=["disk", "mirror"])
def test_disk_of_a_restarting_broker_and_memory_of_the_mirror_are_judged(of):
    assert status(GROWING["6 MB per hour"], of=of) == 1


def test_visitors_notice_a_fifth_of_a_kilobyte_per_visit():
    visits_per_minute = 60 / visitors.VISIT_INTERVAL_S
    points = [(tick / 6, 70 + tick / 6 * visits_per_minute * 200e-6) for tick in range(6 * 60)]

    assert judge({(visitors.JUDGED[MEMORY], STEADY): points}, 60, minutes_min=60) == 1


def test_copy_with_small_bounds_has_them(tmp_path):
    copy_with_small_bounds(tmp_path)

    source = (tmp_path / "ottla/model/deleted_topics.py").read_text()
    assert "\nDELETED_TOPICS_MAX: Final = 1000\n" in source


def test_short_run_is_not_a_pass(capsys):
    assert status(LEVEL["constant"], minutes=20) == NOT_RUN_STATUS
    assert "needs at least 90 minutes" in capsys.readouterr().out


@pytest.mark.parametrize(("minutes", "value"), [(85, 100), (120, 0)], ids=["ends early", "zero"])
def test_broken_measurement_fails(minutes, value):
    assert judge({(MEMORY, STEADY): [(minute, value) for minute in range(minutes)]}, 120) == 1


@pytest.mark.parametrize(("is_file", "expected_mb"), [(False, 40), (True, 0)])
def test_mapped_files_do_not_count_as_memory(tmp_path, is_file, expected_mb):
    def memory_mb():
        return measure(ClusterProcesses(data_directory=tmp_path), {0: os.getpid()})[MEMORY, STEADY]

    size = 40_000_000
    with (tmp_path / "library").open("w+b") as file:
        file.truncate(size)
        before_mb = memory_mb()
        with mmap.mmap(
            file.fileno() if is_file else -1,
            size,
            mmap.MAP_POPULATE | (mmap.MAP_SHARED if is_file else mmap.MAP_PRIVATE),
        ):
            assert memory_mb() - before_mb == pytest.approx(expected_mb, abs=10)
