"""A batch made from another keeps everything but what had to change."""

import pytest

from ottla.common.record.batch import BatchHeader, RecordBatch, crc_matches, with_header
from ottla.common.record.builder import BatchBuilder
from ottla.common.record.compression import Codec
from ottla.common.record.reader import iterate_records
from ottla.common.record.rewriting import recompressed, with_max_timestamp
from ottla.model.errors import CorruptMessageError
from ottla.model.replacing import replace


def batch(codec: Codec = Codec.NONE, **fields: int) -> RecordBatch:
    builder = BatchBuilder(codec, producer_id=5, producer_epoch=1, base_sequence=9)
    for timestamp_ms in (1000, 3000, 2000):
        builder.append(key=b"key", value=b"value" * 20, timestamp_ms=timestamp_ms)
    built = RecordBatch.at(builder.build())
    return with_header(replace(built.header, base_offset=70, **fields), built.records)


def kept(header: BatchHeader) -> BatchHeader:
    """Leave out what follows from the bytes."""
    return replace(header, crc=0, batch_length=0)


@pytest.mark.parametrize("codec", Codec)
def test_another_max_timestamp_changes_nothing_else(codec: Codec) -> None:
    wrong = batch(codec, max_timestamp=-1)

    right = with_max_timestamp(wrong, 3000)

    assert crc_matches(right)
    assert kept(right.header) == replace(kept(wrong.header), max_timestamp=3000)
    assert right.records == wrong.records


def test_a_right_max_timestamp_is_left_alone() -> None:
    right = batch()

    assert with_max_timestamp(right, 3000) is right


@pytest.mark.parametrize("before", Codec)
@pytest.mark.parametrize("after", Codec)
def test_records_survive_every_change_of_codec(before: Codec, after: Codec) -> None:
    original = batch(before)

    changed = recompressed(original, after)

    assert crc_matches(changed)
    assert changed.header.codec is after
    assert replace(kept(changed.header), attributes=before) == kept(original.header)
    assert list(iterate_records(changed)) == list(iterate_records(original))


def test_the_same_codec_changes_nothing() -> None:
    original = batch(Codec.ZSTD)

    assert recompressed(original, Codec.ZSTD) is original


def test_other_attributes_survive_a_change_of_codec() -> None:
    changed = recompressed(batch(attributes=0x58), Codec.GZIP)

    assert changed.header.attributes == 0x59


def test_records_that_do_not_decompress_cannot_be_compressed_again() -> None:
    with pytest.raises(CorruptMessageError):
        recompressed(batch(attributes=Codec.LZ4), Codec.ZSTD)
