"""A read is confirmed by the replicas that a commit needs, with one probe in flight per stream."""

import pytest

from ottla.model.errors import InvalidRequestError
from ottla.replication.confirmation import Probes, is_confirmed
from tests.replication.partition import Partition


@pytest.mark.parametrize(
    ("isr", "minimum", "echoed", "expected"),
    [
        ({1, 2, 3}, 2, {2: 5, 3: 6}, True),
        ({1, 2, 3}, 2, {2: 5, 3: 4}, False),
        ({1, 2, 3}, 2, {2: 5}, False),
        ({1, 2}, 2, {2: 5}, True),
        ({1}, 2, {2: 5, 3: 5}, False),
        ({1}, 1, {}, True),
    ],
)
def test_all_in_sync_replicas_must_echo_the_ticket(isr, minimum, echoed, expected):
    leader = Partition(isr=isr, min_insync_replicas=minimum).leader
    assert is_confirmed(leader, echoed, 5) is expected


def test_a_replica_that_was_proposed_for_the_in_sync_set_must_echo_too():
    partition = Partition(isr={1, 2})
    partition.fetch(3, 0)
    assert not is_confirmed(partition.leader, {2: 1}, 1)


def test_the_next_probe_waits_for_the_echo_and_for_a_new_ticket():
    probes = Probes()
    assert [probes.begin(1), probes.begin(2)] == [True, False]
    probes.echo(1)
    assert [probes.begin(1), probes.begin(2), probes.echoed] == [False, True, 1]


def test_the_echo_of_a_probe_that_was_not_sent_is_rejected():
    with pytest.raises(InvalidRequestError, match="echoed probe 3"):
        Probes().echo(3)
