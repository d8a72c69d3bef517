"""Two nodes that do not agree on who they are, or who votes, find that out by what they say."""

import pytest

from ottla.cluster.quorum.raft.handshake import (
    Hello,
    QuorumIdentity,
    VoterHasCopyError,
    VoterLostDirectoryError,
    check_hello,
)
from ottla.model.errors import InconsistentClusterIdError, InconsistentVoterSetError
from ottla.model.ids import BrokerId, MetadataOffset
from ottla.model.replacing import replace
from tests.support.outcomes import error_of

ME, PEER, THIRD, OBSERVER = map(BrokerId, (1, 2, 3, 9))
VOTERS = frozenset({ME, PEER, THIRD})
KNOWN_DIRECTORY, OTHER_DIRECTORY = bytes([1] * 16), bytes([2] * 16)
NOTHING_KNOWN = QuorumIdentity(cluster_id="c", voters={})
KNOWN = QuorumIdentity(cluster_id="c", voters={PEER: KNOWN_DIRECTORY, OBSERVER: KNOWN_DIRECTORY})

OURS = Hello(
    node_id=ME,
    peer_id=PEER,
    cluster_id="c",
    voters=VOTERS,
    directory_id=bytes(16),
    incarnation_id=bytes(16),
)
THEIRS = replace(OURS, node_id=PEER, peer_id=ME, directory_id=KNOWN_DIRECTORY)
CALLED = replace(OURS, peer_id=None)


def test_nodes_that_agree_may_speak() -> None:
    assert error_of(check_hello, THEIRS, ours=OURS, known=KNOWN) is None
    assert error_of(check_hello, replace(THEIRS, peer_id=None), ours=OURS, known=KNOWN) is None
    assert error_of(check_hello, THEIRS, ours=CALLED, known=KNOWN) is None


@pytest.mark.parametrize(("theirs", "ours"), [("", "c"), ("c", ""), ("", "")])
def test_unknown_cluster_agrees_with_every_cluster(theirs: str, ours: str) -> None:
    assert (
        error_of(
            check_hello,
            replace(THEIRS, cluster_id=theirs),
            ours=replace(OURS, cluster_id=ours),
            known=KNOWN,
        )
        is None
    )


def test_nodes_of_two_clusters_do_not_agree() -> None:
    with pytest.raises(InconsistentClusterIdError, match="'d' and broker 1 to 'c'"):
        check_hello(replace(THEIRS, cluster_id="d"), ours=OURS, known=KNOWN)


@pytest.mark.parametrize(
    ("theirs", "said"),
    [
        (replace(THEIRS, voters=VOTERS - {THIRD}), "voters 1, 2 and broker 1 with 1, 2, 3"),
        (replace(THEIRS, node_id=THIRD), "the address of voter 2 leads to broker 3"),
        (replace(THEIRS, peer_id=THIRD), "broker 2 tried to reach broker 3, but this is broker 1"),
    ],
)
def test_contradiction_names_both_sides(theirs: Hello, said: str) -> None:
    with pytest.raises(InconsistentVoterSetError, match=said):
        check_hello(theirs, ours=OURS, known=KNOWN)


def test_two_nodes_of_one_id_do_not_agree() -> None:
    with pytest.raises(InconsistentVoterSetError, match="two brokers have the id 1"):
        check_hello(replace(THEIRS, node_id=ME), ours=CALLED, known=KNOWN)


def test_voter_with_another_directory_learns_what_is_wrong_and_the_way_back() -> None:
    wiped = replace(THEIRS, directory_id=OTHER_DIRECTORY)

    with pytest.raises(VoterLostDirectoryError) as raised:
        check_hello(wiped, ours=OURS, known=KNOWN)

    message = str(raised.value)
    assert OTHER_DIRECTORY.hex() in message
    assert KNOWN_DIRECTORY.hex() in message
    assert "must not vote" in message
    assert "ottla cluster readmit-voter 2" in message
    assert raised.value.code == InconsistentVoterSetError.code


def test_directory_that_is_not_known_yet_may_be_any() -> None:
    assert error_of(check_hello, THEIRS, ours=OURS, known=NOTHING_KNOWN) is None
    assert (
        error_of(check_hello, THEIRS, ours=OURS, known=replace(KNOWN, voters={PEER: b""})) is None
    )


def test_directory_of_an_observer_does_not_matter() -> None:
    observer = replace(THEIRS, node_id=OBSERVER, directory_id=OTHER_DIRECTORY)

    assert error_of(check_hello, observer, ours=CALLED, known=KNOWN) is None


def test_voter_that_was_readmitted_is_let_in_by_a_node_that_is_behind() -> None:
    readmitted = replace(
        THEIRS,
        directory_id=OTHER_DIRECTORY,
        known_directory_id=OTHER_DIRECTORY,
        metadata_offset=MetadataOffset(20),
    )
    behind = replace(KNOWN, metadata_offset=MetadataOffset(10))
    check_hello(readmitted, ours=OURS, known=behind)

    ahead = replace(KNOWN, metadata_offset=MetadataOffset(30))
    with pytest.raises(VoterLostDirectoryError):
        check_hello(readmitted, ours=OURS, known=ahead)


def test_voter_without_memory_is_refused_whatever_offset_it_claims() -> None:
    lost = replace(THEIRS, directory_id=OTHER_DIRECTORY, metadata_offset=MetadataOffset(99))

    with pytest.raises(VoterLostDirectoryError):
        check_hello(lost, ours=OURS, known=KNOWN)


COPY = replace(THEIRS, directory_id=OTHER_DIRECTORY, copied_from=KNOWN_DIRECTORY)


def test_voter_with_a_copy_of_its_directory_may_have_forgotten_its_votes() -> None:
    with pytest.raises(VoterHasCopyError, match="voter 2 is a copy"):
        check_hello(COPY, ours=OURS, known=KNOWN)


def test_voters_that_all_have_copies_accept_each_other() -> None:
    assert error_of(check_hello, COPY, ours=OURS, known=KNOWN, is_copy=True) is None


def test_broker_that_does_not_vote_accepts_a_copy() -> None:
    observer = replace(OURS, node_id=OBSERVER)

    assert (
        error_of(check_hello, replace(COPY, peer_id=OBSERVER), ours=observer, known=KNOWN) is None
    )


def test_lost_directory_is_no_copy_for_those_who_have_copies() -> None:
    with pytest.raises(VoterLostDirectoryError):
        check_hello(replace(COPY, copied_from=b""), ours=OURS, known=KNOWN, is_copy=True)
