"""A peer that is not available is reported as not run; a corrupt one fails the comparison."""

import pytest

from benchmarks.peers.bench import Bench, install
from benchmarks.peers.results import Results
from compat.verdict import NotAvailableError, SetupFailedError


class Peer:
    def __init__(self, name, error=None):
        self.name, self._error = name, error

    def install(self, directory):
        if self._error:
            raise self._error
        return directory


def test_missing_peer_is_reported_and_the_others_remain(tmp_path):
    missing, present = Peer("NATS", NotAvailableError("no Go")), Peer("Ottla")

    assert install([missing, present], tmp_path) == ([present], ["NATS: no Go"])


def test_work_whose_load_is_missing_is_not_run_and_has_not_failed(tmp_path):
    bench = Bench(
        directory=tmp_path,
        results=Results(tmp_path),
        kinds=[],
        rounds=1,
        scale=1,
        warm_up_max_s=0,
        commit=None,
        scenario="java",
    )

    with bench.attempt("all systems"):
        raise NotAvailableError("no Java")

    assert (bench.not_run, bench.failures) == (["java: no Java"], [])


def test_corrupt_download_of_a_peer_is_a_failure(tmp_path):
    with pytest.raises(SetupFailedError):
        install([Peer("NATS", SetupFailedError("wrong checksum"))], tmp_path)
