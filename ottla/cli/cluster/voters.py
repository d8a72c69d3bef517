"""Implements ``ottla cluster voters``."""

from collections.abc import Collection

from ottla.cli.admin_call import with_admin
from ottla.cli.cluster.admin import leaders_quorum
from ottla.cli.confirmation import confirm_stakes
from ottla.cli.connection import Connection
from ottla.cli.output import print_json, print_table, say
from ottla.model.administration import QuorumNode

_PAIR = 2


def list_voters(connection: Connection, *, as_json: bool) -> None:
    """Print the voters as the controller sees them."""
    quorum = with_admin(connection, leaders_quorum)
    rows = [
        (
            node.broker_id,
            "controller" if node.broker_id == quorum.leader_id else "voter",
            _state(node),
        )
        for node in quorum.nodes
    ]
    if as_json:
        print_json([dict(zip(("broker_id", "role", "state"), row, strict=True)) for row in rows])
    else:
        print_table(("broker", "role", "state"), rows)


def set_voters(connection: Connection, broker_ids: Collection[int], *, yes: bool) -> None:
    """Change the voters, and print them after each step."""
    before = {node.broker_id for node in with_admin(connection, leaders_quorum).nodes}
    wanted = set(broker_ids)
    if wanted != before:
        confirm_stakes(_warnings(before, wanted), "Change the voters?", yes=yes)
    if min(len(before), len(wanted)) == 1 and len(before | wanted) > 1 and len(wanted) != _PAIR:
        say("for a moment there will be two voters; if either fails then, there is no controller")
    steps: list[list[int]] = []

    def note(now: list[int]) -> None:
        steps.append(now)
        say(f"voters: {_listed(now)}")

    try:
        voters = with_admin(connection, lambda admin: admin.set_voters(wanted, on_change=note))
    except BaseException:
        if steps and len(steps[-1]) == _PAIR:
            say("stopped at two voters, and the controller needs both; repeat the command")
        raise
    print(f"the voters are {'already' if wanted == before else 'now'} {_listed(voters)}")


def _warnings(before: Collection[int], wanted: Collection[int]) -> list[str]:
    count = len(wanted)
    if count == _PAIR:
        lost = "and never again if either loses its disk"
        return [f"with two voters, there is no controller while either is down, {lost}; use three"]
    if count % 2 == 0:
        return [f"{count} voters tolerate no more failures than {count - 1}; use an odd number"]
    if count == 1 and len(before) > 1:
        return ["with one voter, there is no controller while it is down"]
    return []


def _state(node: QuorumNode) -> str:
    if node.offered_directory_id is not None:
        return "rejected: lost its data"
    return "connected" if node.is_connected else "not connected"


def _listed(broker_ids: Collection[int]) -> str:
    return ",".join(map(str, sorted(broker_ids)))
