"""Converts the messages of ``ottla.v1.Archives``, for its server and its client."""

from ottla.model.archive_repair import ALL_OFFSETS, ArchiveCheck, ArchiveFault, ArchiveReport, Piece
from ottla.v1.archives_pb2 import (
    ArchivedOffsets,
    ArchivePiece,
    CheckArchiveRequest,
    CheckArchiveResponse,
)


def offsets_message(offsets: range) -> ArchivedOffsets:
    """Encode offsets."""
    return ArchivedOffsets(start_offset=offsets.start, end_offset=offsets.stop)


def offsets_in(message: ArchivedOffsets) -> range:
    """Decode offsets."""
    return range(message.start_offset, message.end_offset)


def piece_message(piece: Piece | None) -> ArchivePiece | None:
    """Encode a piece."""
    if piece is None:
        return None
    return ArchivePiece(offsets=offsets_message(piece.offsets), batches=piece.batches)


def piece_in(message: ArchivePiece) -> Piece | None:
    """Decode a piece; ``None`` if it has no offsets."""
    offsets = offsets_in(message.offsets)
    return Piece(offsets, message.batches) if offsets else None


def check_message(check: ArchiveCheck) -> CheckArchiveRequest:
    """Encode a check; the caller adds the partition and the id."""
    return CheckArchiveRequest(
        offsets=offsets_message(check.offsets),
        reads_chunks=check.reads_chunks,
        repairs=check.repairs,
        give_up=offsets_message(check.give_up),
        supplied=piece_message(check.supplied),
    )


def check_in(request: CheckArchiveRequest) -> ArchiveCheck:
    """Decode a check."""
    return ArchiveCheck(
        offsets=offsets_in(request.offsets) if request.HasField("offsets") else ALL_OFFSETS,
        reads_chunks=request.reads_chunks,
        repairs=request.repairs,
        give_up=offsets_in(request.give_up),
        supplied=piece_in(request.supplied),
    )


def report_in(response: CheckArchiveResponse) -> ArchiveReport:
    """Decode a report."""
    fields = ArchiveFault.__struct_fields__
    return ArchiveReport(
        objects=response.objects,
        read_bytes=response.read_bytes,
        faults=[
            ArchiveFault(**{it: getattr(each, it) for it in fields}) for each in response.faults
        ],
        next_offset=response.next_offset if response.HasField("next_offset") else None,
        kept=response.kept,
        is_done=response.is_done,
    )
