"""The checksum is the one that released brokers have written, and that Kafka's clients expect."""

from random import Random

import crc32c as released
import pytest

from ottla.common.record.checksum import crc32c

# Around the sizes at which a library changes its method.
SIZES = sorted({*range(300), *(2**power + off for power in range(9, 22) for off in (-1, 0, 1))})


def test_check_value_of_the_standard():
    assert crc32c(b"123456789") == 0xE3069283


@pytest.mark.parametrize("start", [0, 1, 21])
def test_any_part_of_a_buffer_has_the_released_checksum(start):
    content = memoryview(bytearray(Random(start).randbytes(start + SIZES[-1])))
    parts = [content[start : start + size] for size in SIZES]

    assert list(map(crc32c, parts)) == list(map(released.crc32c, parts))


def test_checksum_goes_on_from_that_of_what_came_before():
    content = Random(1).randbytes(70_000)

    continued = {crc32c(content[cut:], crc32c(content[:cut])) for cut in (0, 1, 40, 69_999, 70_000)}

    assert continued == {released.crc32c(content)}
