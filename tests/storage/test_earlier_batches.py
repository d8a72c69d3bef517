"""A file of producers' earlier batches is trusted only if it is intact and of its snapshot."""

import pytest

from ottla.storage.log.earlier_batches import EarlierBatch, decode_earlier, encode_earlier

BATCHES = [EarlierBatch(7, 4, 40, 2, 1_000), EarlierBatch(7, 9, 45, 4, 2_000)]
CONTENT = encode_earlier(BATCHES, snapshot=b"snapshot")


@pytest.mark.parametrize("batches", [[], BATCHES])
def test_batches_are_read_as_written(batches):
    content = encode_earlier(batches, snapshot=b"snapshot")

    assert list(decode_earlier(content, snapshot=b"snapshot")) == batches


def test_file_with_any_changed_byte_is_rejected():
    for position in range(len(CONTENT)):
        changed = bytearray(CONTENT)
        changed[position] ^= 1
        with pytest.raises(ValueError, match=r"version|checksum"):
            decode_earlier(bytes(changed), snapshot=b"snapshot")
