"""``ottla up --brokers auto`` uses the cores of a machine, and leaves no broker with data out."""

import pytest

from ottla.cli.server.broker_count import brokers_for


@pytest.mark.parametrize(("cores", "brokers"), [(1, 3), (7, 3), (8, 4), (32, 16), (512, 64)])
def test_there_is_one_broker_for_two_cores_within_bounds(tmp_path, cores, brokers):
    assert brokers_for(cores, data=tmp_path / "new") == brokers


def test_smaller_machine_starts_all_brokers_that_have_data(tmp_path):
    (tmp_path / "broker-5").mkdir()

    assert brokers_for(2, data=tmp_path) == 6
