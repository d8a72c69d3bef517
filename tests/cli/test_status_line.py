"""At a terminal, a command that takes long shows its state on standard error."""

from contextlib import redirect_stderr

import pytest

from ottla.cli.cluster.moves_progress import MovesProgress
from ottla.cli.records.consume_run import _Membership
from ottla.cli.schema.copying import _Step
from ottla.model.ids import TopicPartition
from tests.cli.test_cluster_status import Terminal


@pytest.fixture(autouse=True)
def _terminal_can_move_its_cursor(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")


def test_moves_show_their_total_before_the_first_has_started():
    with redirect_stderr(Terminal()) as terminal, MovesProgress(total=3):
        pass

    assert "moved 0 of 3 partitions" in terminal.getvalue()


def test_schema_copy_shows_its_first_step():
    with redirect_stderr(Terminal()) as terminal, _Step():
        pass

    assert "reading the source" in terminal.getvalue()


async def test_member_of_a_group_does_not_list_the_partitions_that_it_lost():
    first, second = TopicPartition("web", 0), TopicPartition("web", 1)
    with redirect_stderr(Terminal()) as terminal:
        membership = _Membership("mine")
        await membership.on_partitions_assigned([first])
        await membership.on_partitions_lost([first])
        await membership.on_partitions_assigned([second])

    assert terminal.getvalue().splitlines()[1:] == [
        "Group mine: reading web 0",
        "Group mine: reading web 1",
    ]
