"""Builds the names, contents and entries of an archive's objects."""

from ottla.common.record.batch import split_batches, with_header
from ottla.model.replacing import replace
from ottla.storage.chunks.candidates import examine
from tests.support.batches import batch

UPLOADED_MS = 77


def named(offset, version=1, *, epoch=0, unique="u", serial=0, suffix="log"):
    return f"{version // 256:06}/{offset:020}-{version}-{epoch}-{unique}-{serial}.{suffix}"


def placed(made, offset, epoch=0):
    header = replace(made.header, base_offset=offset, partition_leader_epoch=epoch)
    return bytes(with_header(header, made.records).view)


def batches(*offsets, text=b"right", records=1, epoch=0, **options):
    """Return a batch at each offset."""
    return b"".join(
        placed(split_batches(batch(*[b"%s %03d" % (text, n)] * records, **options))[0], n, epoch)
        for n in offsets
    )


def finished(steps):
    try:
        while True:
            next(steps)
    except StopIteration as end:
        return end.value


def examined(content, offset=0, *, name="", epochs=()):
    sizes = range(len(content))
    return finished(examine(name, offset, content, epochs, wall_ms=UPLOADED_MS, rival_sizes=sizes))


def outline(entries):
    """Return the offsets of each entry, and the ending of its name."""
    return [(it.start_offset, it.end_offset, it.name.rpartition(".")[2]) for it in entries]
