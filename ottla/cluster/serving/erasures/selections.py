"""Replaces the keys and values of a request by digests, so that they go no further."""

from collections.abc import Sequence
from typing import NamedTuple

from ottla.common.erasing.decoding import ContentDecoder
from ottla.common.erasing.digests import digests_of, identity_digest_of
from ottla.common.erasing.fields import fingerprint, identity_of
from ottla.model.erasure_requests import ErasureRequest, TopicSelection
from ottla.model.erasures import Selection
from ottla.model.registry import Registry


class Selections(NamedTuple):
    """What an erasure stores of a request's keys and values."""

    salt: bytes
    """Empty if it has none of either."""
    common: Selection
    named: list[tuple[str, Selection | None]]
    """The named topics; ``None`` stands for ``common``."""

    def by_topic(self) -> set[tuple[str, str, bytes]]:
        """Return each topic with its field and digests, which are the same for a retry."""
        selections = ((name, each or self.common) for name, each in self.named)
        return {(name, each.field, each.digests) for name, each in selections}


def selections_of(request: ErasureRequest, salt: bytes, registry: Registry) -> Selections:
    """Hash the keys and values. That can take a second, so do not call it on the event loop."""
    decode = ContentDecoder(registry)

    def of_keys(keys: Sequence[bytes]) -> Selection:
        decoded = (decode(key, (), "key") for key in keys)
        identities = {identity_of(each) for each in decoded if each is not None}.difference(keys)
        digests = sorted(identity_digest_of(each, salt) for each in identities)
        return Selection(digests=digests_of(keys, salt), identity_digests=b"".join(digests))

    def of_topic(selection: TopicSelection) -> Selection:
        if not selection.path:
            return of_keys(selection.keys)
        fingerprints = (fingerprint(selection.path, each) for each in selection.values)
        return Selection(field=selection.path, digests=digests_of(fingerprints, salt))

    return Selections(
        salt=salt if request.keys or request.selections else b"",
        common=of_keys(request.keys or ()),
        named=[
            *((name, None) for name in dict.fromkeys(request.topics)),
            *((each.topic, of_topic(each)) for each in request.selections),
        ],
    )
