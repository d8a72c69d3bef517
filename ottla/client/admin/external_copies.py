"""The calls by which backups, loaders and stream applications take part in erasures.

See :mod:`ottla.model.external_copies`.
"""

import secrets
from collections.abc import Iterable

from ottla.client.admin.session import SessionOwner, session_of
from ottla.common.grpc.mapping import message_of, value_of
from ottla.model.erasures import Erasure
from ottla.model.external_copies import ExternalCopy, PendingErasures
from ottla.v1 import erasures_pb2
from ottla.v1.metadata_record_pb2 import ErasureRecorded


def new_copy_id() -> str:
    """Return an id that no copy has, and that nobody can guess."""
    return secrets.token_urlsafe(18)


async def report_copy(
    admin: SessionOwner, copy: ExternalCopy, *, cluster_id: str, first: int | None = None
) -> PendingErasures:
    """Record a copy if it has changed, and return all erasures that it has yet to apply.

    With ``first``, they begin at that number instead. Both counts are taken as 0 unless
    ``cluster_id`` is this cluster's. Until an upgrade from 0.8.0 is finished, the call fails with
    :exc:`PolicyViolationError`, or at a broker of that version with :exc:`UnsupportedVersionError`.
    """
    request = erasures_pb2.ReportCopyRequest(
        copy=message_of(erasures_pb2.ReportCopyRequest.Copy, copy),
        cluster_id=cluster_id,
        first=copy.erasures_applied if first is None else first,
    )
    erasures: list[Erasure] = []
    while True:
        page = await session_of(admin).call_any(lambda it: it.erasures.ReportCopy, request)
        erasures += (value_of(Erasure, ErasureRecorded.FromString(it)) for it in page.erasures)
        if not page.has_more:
            return PendingErasures(
                erasures=tuple(erasures), end=page.end, has_more=False, cluster_id=page.cluster_id
            )
        if page.cluster_id != request.cluster_id:
            request.cluster_id, request.copy.erasures_applied = page.cluster_id, 0
        request.first = page.end


async def repeat_erasure(admin: SessionOwner, erasure_id: str, topics: Iterable[str]) -> None:
    """Apply an erasure to what has been written to these derived topics since its request."""
    request = erasures_pb2.RepeatErasureRequest(
        erasure_id=erasure_id, topics=topics, repeat_id=secrets.token_hex(4)
    )
    await session_of(admin).call_any(lambda broker: broker.erasures.RepeatErasure, request)
