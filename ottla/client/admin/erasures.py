"""Starts erasures, and asks what still holds their records."""

import secrets
from collections import defaultdict
from collections.abc import Iterable
from typing import Final

from ottla.client.admin.session import SessionOwner, session_of
from ottla.common.erasing.fields import text_of
from ottla.common.grpc.mapping import message_of, value_of
from ottla.model.erasure_requests import (
    ErasurePage,
    ErasureRequest,
    ErasureStatus,
    Holder,
    HolderKind,
    OffsetRange,
    TopicSelection,
    check_erasure_level,
)
from ottla.model.errors import OttlaError
from ottla.model.replacing import replace
from ottla.model.wording import named, plural
from ottla.v1 import cluster_pb2, erasures_pb2

_PLACES: Final = {
    HolderKind.UNKNOWN: "files{of} on {brokers}",
    HolderKind.UNAVAILABLE_BROKER: "unavailable {brokers}",
    HolderKind.REPLICA: "replicas{of} on {brokers}",
    HolderKind.JOURNAL: "the journal of {brokers}",
    HolderKind.KEPT_DIRECTORY: "kept directories{of} on {brokers}",
    HolderKind.ARCHIVE: "the archive{of}",
    HolderKind.BACKUPS: "the backups in {names}",
    HolderKind.LOADER: "the loader {names}",
    HolderKind.APPLICATION: "the application {names}",
}


class ErasureAdmin(SessionOwner):
    """The methods of :class:`ottla.client.Admin` for erasures."""

    async def erase(
        self,
        topics: Iterable[str] = (),
        *,
        keys: Iterable[bytes | str] | None = None,
        selections: Iterable[TopicSelection] = (),
        offsets: Iterable[OffsetRange] | None = None,
        from_ms: int | None = None,
        until_ms: int | None = None,
        erasure_id: str | None = None,
    ) -> str:
        """Start to erase the records that were written until now and meet all given conditions.

        This cannot be undone. ``keys`` are compared byte for byte, text as UTF-8. Each of
        ``selections`` adds a topic with keys of its own, or with the values of a field.
        ``until_ms`` is exclusive. Returns the erasure's id, for :meth:`describe_erasures`; a call
        that repeats an ``erasure_id`` erases nothing new.

        Errors: InvalidRequestError, PolicyViolationError for a protected topic,
        TopicAuthorizationError, UnknownTopicOrPartitionError, OffsetOutOfRangeError.
        """
        _check_is_list(topics=topics, keys=keys)
        request = ErasureRequest(
            erasure_id=new_erasure_id() if erasure_id is None else erasure_id,
            topics=tuple(topics),
            keys=None if keys is None else tuple(map(_key_bytes, keys)),
            selections=tuple(map(_checked, selections)),
            offsets=None if offsets is None else tuple(offsets),
            from_ms=from_ms,
            until_ms=until_ms,
        )
        await start_erasure(self, request)
        return request.erasure_id

    async def describe_erasures(self, erasure_ids: Iterable[str] = ()) -> list[ErasureStatus]:
        """Return these erasures, or all, oldest first, with what still holds them.

        Errors: ResourceNotFoundError, TopicAuthorizationError.
        """
        _check_is_list(erasure_ids=erasure_ids)
        request = erasures_pb2.DescribeErasuresRequest(erasure_ids=erasure_ids)
        statuses: list[ErasureStatus] = []
        while True:
            response = await self._usable().call_any(
                lambda broker: broker.erasures.DescribeErasures, request
            )
            page = value_of(ErasurePage, response)
            statuses += page.erasures
            if not page.has_more:
                return statuses
            request.after_id = statuses[-1].erasure_id

    async def forget_copy(self, name: str) -> None:
        """Let erasures stop waiting for backups, a loader or an application whose data is deleted.

        ``name`` is that of a holder in :meth:`describe_erasures`. A copy that still runs reports
        again, and is then waited for as before.

        Errors: ResourceNotFoundError, TopicAuthorizationError, ClusterAuthorizationError.
        """
        await self._usable().call_any(
            lambda broker: broker.erasures.ForgetCopies,
            erasures_pb2.ForgetCopiesRequest(name=name),
            failed=_end_if_not_found,
        )


def new_erasure_id() -> str:
    """Return an id that no erasure has."""
    return f"erasure-{secrets.token_hex(6)}"


async def start_erasure(admin: SessionOwner, request: ErasureRequest) -> None:
    """Send a request, which may include what a preview has found."""
    request.check()
    if request.selections:  # A broker of 0.8.0 would ignore them.
        cluster = await session_of(admin).call_any(
            lambda broker: broker.cluster.DescribeCluster,
            cluster_pb2.DescribeClusterRequest(without_counts=True),
        )
        check_erasure_level(cluster.metadata_level)
    message = message_of(erasures_pb2.EraseRequest, request)
    await session_of(admin).call_any(
        lambda broker: broker.erasures.Erase, message, failed=_end_if_not_found
    )


def describe_holders(holders: Iterable[Holder]) -> list[str]:
    """Return a phrase for each kind of place and reason, with its brokers and partitions."""
    alike: defaultdict[tuple[HolderKind, str], list[Holder]] = defaultdict(list)
    for each in holders:
        alike[each.kind, each.reason].append(each)
    phrases = []
    for (kind, reason), some in sorted(alike.items(), key=lambda each: each[0][0].value):
        brokers = sorted({each.broker_id for each in some})
        names = sorted({it.topic + f"-{it.partition}" * (it.partition >= 0) for it in some} - {""})
        phrase = _PLACES[kind].format(
            of=f" of {named(names)}" if names else "",
            names=named(list(dict.fromkeys(each.name for each in some))),
            brokers=f"{plural(len(brokers), 'broker')} {named(brokers)}",
        )
        phrases.append(f"{phrase} ({reason})" if reason else phrase)
    return phrases


def _end_if_not_found(error: OttlaError) -> None:
    """The broker has caught up with the metadata, so a retry would not find the topic either."""
    if error.status == "NOT_FOUND":
        raise error


def _check_is_list(**arguments: object) -> None:
    """A string would be taken for a list of its characters, and erase other records."""
    for name, value in arguments.items():
        if isinstance(value, str | bytes | bytearray):
            raise TypeError(f"{name} is a single {type(value).__name__}; specify a list")


def _checked(selection: TopicSelection) -> TopicSelection:
    _check_is_list(keys=selection.keys, values=selection.values)
    keys, values = map(_key_bytes, selection.keys), map(text_of, selection.values)
    return replace(selection, keys=tuple(keys), values=tuple(values))


def _key_bytes(key: object) -> bytes:
    if not isinstance(key, str | bytes):
        raise TypeError(f"a key is {type(key).__name__}; specify it as the records store it")
    return key.encode() if isinstance(key, str) else key
