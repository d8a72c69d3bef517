"""Background writers get only space that is free, and never the same bytes twice."""

import pytest

from ottla.cluster.replicas.partitions.spare_space import NoSpareSpaceError, SpareSpace

RESERVE = 400


class Disk:
    def __init__(self, free_bytes):
        self.free_bytes = free_bytes
        self.spare = SpareSpace(lambda: (self.free_bytes, RESERVE))

    def write(self, claim, size_bytes):
        claim.use(size_bytes)
        self.free_bytes -= size_bytes


def test_claim_leaves_a_quarter_more_than_the_reserve():
    spare = Disk(1_500).spare

    with pytest.raises(NoSpareSpaceError, match="a merge is waiting for free space: it needs"):
        spare.claim(1_001, what="a merge")
    assert spare.claim(1_000, what="a merge").unused_bytes == 1_000


def test_claimed_space_is_not_available_until_it_is_released():
    spare = Disk(1_500).spare

    with spare.claim(700, what="a merge"):
        assert spare.available_bytes() == 300
    assert spare.available_bytes() == 1_000


def test_written_part_of_a_claim_is_not_counted_twice():
    disk = Disk(1_500)

    disk.write(disk.spare.claim(700, what="a merge"), 600)

    assert disk.spare.available_bytes() == 300


def test_writer_gives_up_as_soon_as_producers_have_taken_what_it_still_needs():
    disk = Disk(1_500)
    claim = disk.spare.claim(700, what="a merge")
    disk.free_bytes -= 301

    with pytest.raises(NoSpareSpaceError):
        claim.use(1)


@pytest.mark.parametrize(("free", "available"), [(800, 400), (799, 699), (400, 300), (100, 50)])
def test_only_a_nearly_full_disk_lends_its_reserve_and_never_all_of_it(free, available):
    assert Disk(free).spare.available_bytes(may_borrow=True) == available


def test_borrower_counts_other_loans_but_does_not_wait_for_other_claims():
    spare = Disk(1_500).spare
    spare.claim(1_000, what="a merge")
    spare.claim(100, what="a flush", may_borrow=True)

    assert spare.available_bytes(may_borrow=True) == 1_000


@pytest.mark.parametrize(
    ("is_temporary", "written", "lent"), [(True, 50, 50), (True, 300, 200), (False, 50, 0)]
)
def test_only_written_temporary_bytes_are_lent_up_to_half_the_reserve(is_temporary, written, lent):
    disk = Disk(1_500)

    disk.write(disk.spare.claim(700, what="a copy", is_temporary=is_temporary), written)

    assert disk.spare.lent_bytes == lent
