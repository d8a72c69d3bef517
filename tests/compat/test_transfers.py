"""Money that a reader sees made or lost is noticed, and so is what only a wrong log can show."""

import pytest

from compat.exactly_once.transfers import Transfers
from simulation.checks.guarantees import LAST_READER

SAID = [
    "sends a/1 0 1 5\n",
    "commits a/1\n",
    "committed a/1\n",
    "sends a/2 1 0 7\n",
    "aborted a/2\n",
    "sends a/3 0 1 9\n",
    "commits a/3\n",
]
"""The first is committed, the second aborted, the third in doubt."""

FIRST = [(0, 0, b"a/1 -5"), (1, 0, b"a/1 5")]
THIRD = [(0, 4, b"a/3 -9"), (1, 4, b"a/3 9")]


def seen(*records: tuple[int, int, bytes], by: str = LAST_READER) -> Transfers:
    transfers = Transfers(partitions=2)
    for record in records:
        transfers.read(by, *record)
    return transfers


@pytest.mark.parametrize("records", [FIRST, FIRST + THIRD])
def test_transfer_in_doubt_may_be_there_or_not(records: list[tuple[int, int, bytes]]) -> None:
    assert seen(*records).mistakes(SAID) == ""


@pytest.mark.parametrize(
    ("records", "wrong"),
    [
        ([], "2 unseen"),
        (FIRST[:1], "1 transfers are incomplete"),
        ([*FIRST, (0, 1, b"a/1 -5")], "1 duplicated"),
        ([*FIRST, (1, 1, b"a/2 -7"), (0, 1, b"a/2 7")], "2 aborted read"),
        ([(0, 4, b"a/1 -5"), (1, 0, b"a/1 5"), (0, 1, b"a/3 -9"), THIRD[1]], "1 reordered"),
    ],
)
def test_what_transactions_do_not_allow_is_noticed(
    records: list[tuple[int, int, bytes]], wrong: str
) -> None:
    assert wrong in seen(*records).mistakes(SAID)


def test_reader_may_see_one_half_first() -> None:
    transfers = seen(*FIRST[:1], by="reader")

    assert transfers.mistakes_so_far("reader", SAID) == ""
    assert transfers.awaited("reader", {"a/1"}) == {"a/1"}


def test_transfer_that_is_read_before_its_producer_asks_to_commit_it_is_noticed() -> None:
    wrong = seen(*FIRST, by="reader").mistakes_so_far("reader", SAID[:1])

    assert "1 transfers were read before their producer asked to commit them" in wrong


def test_record_that_one_reader_skipped_is_noticed() -> None:
    transfers = seen(*FIRST, *THIRD, (0, 6, b"a/4 -1"), (1, 6, b"a/4 1"))
    for record in (FIRST[0], (0, 6, b"a/4 -1")):
        transfers.read("reader", *record)

    assert "1 skipped" in transfers.mistakes([*SAID, "sends a/4 0 1 1\n", "commits a/4\n"])
