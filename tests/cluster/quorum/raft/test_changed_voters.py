"""After the voters have changed, brokers find them, and still reject lost directories."""

import pytest

from ottla.cluster.quorum.raft.handshake import (
    Hello,
    QuorumIdentity,
    VoterHasCopyError,
    VoterLostDirectoryError,
    check_hello,
)
from ottla.cluster.quorum.raft.voter_view import VoterView
from ottla.common.config.addresses import Address
from ottla.controller.raft.messages import Resigned
from ottla.controller.raft.voters import KnownVoters, Voter, VoterSet
from ottla.model.errors import BrokerNotAvailableError, InconsistentVoterSetError
from ottla.model.replacing import replace
from tests.cluster.quorum.raft.quorum_nodes import (
    Listening,
    Node,
    Quorum,
    a_message,
    a_server,
    an_id,
)
from tests.support.outcomes import error_of
from tests.support.polling import until

FOUNDERS = VoterSet.founders((1, 2, 3))
NO_VOTERS = VoterSet.founders(())
NOTHING_KNOWN = QuorumIdentity(cluster_id="c", voters={})
EMPTY_DIRECTORY = an_id(99)


def voters(index, *ids):
    members = (Voter(each, an_id(each), Address(f"host-{each}", 1)) for each in ids)
    return VoterSet(index, tuple(members), "c")


def hello(node_id, committed, *, latest=None, **changes):
    latest = latest or committed
    greeting = Hello(
        node_id=node_id,
        peer_id=None,
        cluster_id="c",
        voters=latest.ids,
        voters_index=latest.index,
        committed_voters=committed if latest.cluster_id else None,
        directory_id=an_id(node_id),
        incarnation_id=bytes(16),
    )
    return replace(greeting, **changes)


def check_both(one, other):
    check_hello(one, ours=other, known=NOTHING_KNOWN)
    check_hello(other, ours=one, known=NOTHING_KNOWN)


def test_broker_with_the_founders_links_with_one_that_has_later_voters():
    assert error_of(check_both, hello(1, FOUNDERS), hello(4, voters(9, 4, 5, 6))) is None


def test_new_broker_joins_through_an_observer():
    assert (
        error_of(check_both, hello(8, NO_VOTERS, cluster_id=""), hello(7, voters(0, 1, 2, 3)))
        is None
    )


def test_two_new_brokers_wait_for_a_cluster():
    with pytest.raises(BrokerNotAvailableError, match="has not joined"):
        check_both(hello(8, NO_VOTERS, cluster_id=""), hello(7, NO_VOTERS, cluster_id=""))


def test_new_broker_cannot_join_by_bootstrap_servers_during_an_upgrade():
    with pytest.raises(InconsistentVoterSetError, match="upgrade is finished"):
        check_both(hello(8, NO_VOTERS, cluster_id=""), hello(1, FOUNDERS))


def test_old_copy_of_a_sole_voter_is_rejected():
    with pytest.raises(InconsistentVoterSetError, match="runs as the only voter"):
        check_both(hello(1, voters(0, 1)), hello(2, voters(9, 1, 2, 3)))


@pytest.mark.parametrize(
    ("copied_from", "error"),
    [(b"", VoterLostDirectoryError), (an_id(4), VoterHasCopyError)],
    ids=["lost", "copied"],
)
def test_directory_is_checked_from_when_the_addition_is_appended(copied_from, error):
    pending = voters(9, 1, 2, 3, 4)
    theirs = hello(4, FOUNDERS, directory_id=EMPTY_DIRECTORY, copied_from=copied_from)

    with pytest.raises(error):
        check_hello(
            theirs, ours=hello(1, FOUNDERS, latest=pending), known=NOTHING_KNOWN, latest=pending
        )


def test_directory_is_checked_until_the_removal_is_committed():
    removal, known = voters(9, 1, 2), replace(NOTHING_KNOWN, voters={3: an_id(3)})
    theirs = hello(3, FOUNDERS, directory_id=EMPTY_DIRECTORY)

    with pytest.raises(VoterLostDirectoryError):
        check_hello(theirs, ours=hello(1, FOUNDERS, latest=removal), known=known, latest=removal)
    check_hello(theirs, ours=hello(1, removal), known=known, latest=removal)


def test_lagging_broker_accepts_a_former_voter_with_a_new_directory():
    known = replace(NOTHING_KNOWN, voters={3: an_id(3)}, metadata_offset=5)
    theirs = hello(3, voters(9, 1, 2), directory_id=EMPTY_DIRECTORY)

    assert (
        error_of(check_hello, theirs, ours=hello(1, FOUNDERS), known=known, latest=FOUNDERS) is None
    )


def test_configured_address_overrides_the_registered_and_the_stored_one():
    stored, moved, registered = voters(9, 1, 2), Address("moved", 1), Address("registered", 1)

    view = VoterView({1: moved}, known=KnownVoters(stored, stored), registered=lambda _: registered)

    assert view.addresses_of(1) == [moved]
    assert view.addresses_of(2) == [registered, Address("host-2", 1)]


async def test_links_stay_open_while_a_sole_voter_adds_others():
    quorum = Quorum(voters=1, observers=1)
    try:
        founder, observer = await quorum.listen(0, 1)
        links = quorum[1].links
        await until(lambda: links.present)
        grown = VoterSet(9, (Voter(0), Voter(1)), "c")

        links.voters_changed(KnownVoters(grown, grown))
        links.send(0, a_message(1))

        await until(lambda: founder.appends() or len(observer.told) > 1)
        assert [event for event, _, _ in observer.told] == ["connected"]
    finally:
        await quorum.stop()


async def test_links_remember_the_term_of_a_resignation():
    quorum = Quorum(voters=1, observers=1)
    try:
        _, observer = await quorum.listen(0, 1)
        await until(lambda: quorum[0].links.present)

        quorum[0].links.send(1, Resigned(7))

        await until(lambda: observer.messages)
        assert quorum[1].links.resigned_term == 7
    finally:
        await quorum.stop()


class Restored:
    """Three founders that know no addresses, and whose only bootstrap server is broker 1."""

    def __init__(self):
        self.registered = {node: {} for node in range(3)}
        self.servers = [a_server() for _ in range(3)]
        self.nodes = [Node(node, {}, server=self.servers[node][0]) for node in range(3)]
        self.offset = 0

    async def __aenter__(self):
        founders = VoterSet.founders(range(3))
        for node in self.nodes:
            view = VoterView(
                {},
                known=KnownVoters(founders, founders),
                bootstrap_servers=[self.servers[1][1]],
                registered=self.registered[node.node_id].get,
            )
            node.prepare(Listening(), dial_to={}, view=view, identity=self.identity)
            await node.start()
        return self

    async def __aexit__(self, *_):
        for node in self.nodes:
            await node.stop()

    def identity(self):
        return QuorumIdentity(
            cluster_id="c", voters={}, metadata_offset=self.offset, is_migrated=True
        )

    def register(self, leader):
        """Broker 1 follows the leader, and so learns its address."""
        self.registered[1][leader] = self.servers[leader][1]
        self.offset += 1
        self.nodes[1].links.identity_changed()


@pytest.mark.parametrize("leader", [0, 2])
async def test_voter_with_a_majority_learns_the_address_of_the_leader_from_its_peer(leader):
    async with Restored() as quorum:
        await until(lambda: quorum.nodes[1].links.present == {0, 2})

        quorum.register(leader)

        await until(lambda: leader in quorum.nodes[2 - leader].links.present)


def test_reported_address_is_tried_after_the_known_ones():
    stored, moved = voters(9, 1, 2), Address("moved", 1)
    view = VoterView({}, known=KnownVoters(stored, stored))

    view.reported[1] = VoterSet(9, (Voter(1), Voter(2, address=moved)), "c")

    assert view.addresses_of(2) == [Address("host-2", 1), moved]
