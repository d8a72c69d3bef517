"""Decides whether erasures select a record of a named topic, wherever its content is now."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import cached_property

from ottla.common.erasing.digests import digest_of, hint_in, identity_digest_of, split
from ottla.common.erasing.fields import FINGERPRINT_BYTES
from ottla.common.erasing.origins import Origin
from ottla.common.record.keys import hint_of
from ottla.model.erasures import DIGEST_BYTES, IDENTITY_DIGEST_BYTES, Erasure, TopicReach


class Selector:
    """The conditions of one erasure for one of its named topics."""

    def __init__(self, erasure: Erasure, topic: TopicReach) -> None:
        self.erasure = erasure
        self.topic = topic
        self._selection = erasure.selection_of(topic)
        self.field = self._selection.field
        """The path of the field that is compared; empty if keys are, or nothing is."""
        self.digests = split(self._selection.digests, DIGEST_BYTES)
        """Empty if it selects a range, whatever the records have."""
        self._last_found: bytes | None = None

    def selects(self, origin: Origin, *, is_earlier: bool = False) -> bool:
        """Return whether the record meets all conditions.

        ``is_earlier`` states that the record was written before the request, as is known of the
        origin of anything within an erasure's reach.
        """
        return (
            origin.topic == self.topic.name
            and self._has_position(origin, is_earlier=is_earlier)
            and self.has_time(origin.timestamp_ms)
            and self.has_content(origin)
        )

    def has_content(self, origin: Origin) -> bool:
        """Return whether the record has one of the keys or values, if any are selected."""
        return (
            not self.digests
            or self.has_key_of(origin)
            or (bool(self.field) and self._has_any(origin.value_fingerprints))
        )

    def has_key_of(self, origin: Origin) -> bool:
        """Return whether the record's key alone is selected, whatever the value is."""
        if self.field:
            return self._has_any(origin.key_fingerprints)
        if origin.identity is not None and self.has_identity(origin.identity):
            return True
        return origin.key is not None and self.has(origin.key)

    def has_time(self, timestamp_ms: int | None) -> bool:
        """Return whether a timestamp is in the range of times, if there is one."""
        if timestamp_ms is None:
            return not self.erasure.has_times
        from_ms, until_ms = self.erasure.from_ms, self.erasure.until_ms
        return (from_ms is None or from_ms <= timestamp_ms) and (
            until_ms is None or timestamp_ms < until_ms
        )

    def has(self, content: bytes) -> bool:
        """Return whether a key is selected; with a :attr:`field`, whether a fingerprint is."""
        if content == self._last_found:
            return True
        if is_selected := digest_of(content, self.erasure.salt) in self.digests:
            self._last_found = content
        return is_selected

    def has_identity(self, identity: bytes) -> bool:
        """Return whether a selected key has this identity; see :func:`.fields.identity_of`."""
        digest = identity_digest_of(identity, self.erasure.salt)
        return not self.field and (digest in self._identities or self.has(identity))

    @cached_property
    def _identities(self) -> frozenset[bytes]:
        return split(self._selection.identity_digests, IDENTITY_DIGEST_BYTES)

    def _has_any(self, fingerprints: bytes) -> bool:
        return any(map(self.has, split(fingerprints, FINGERPRINT_BYTES)))

    def _has_position(self, origin: Origin, *, is_earlier: bool) -> bool:
        """Offsets mean nothing in another topic of the same name."""
        if origin.is_shared and not self.erasure.covers_namesakes:
            return False
        if origin.topic_id not in {None, self.topic.topic_id.bytes}:
            return self.erasure.covers_namesakes and is_earlier
        if origin.topic_id is None and self.erasure.covers_namesakes and is_earlier:
            return True
        reach = None if origin.partition is None else self.topic.of(origin.partition)
        return (
            reach is not None
            and origin.offset is not None
            and (origin.leader_epoch or 0) <= reach.leader_epoch
            and reach.start_offset <= origin.offset < reach.end_offset
        )


class SelectorIndex[T]:
    """Finds the selectors that may select an origin, without asking each of them."""

    def __init__(self, entries: Iterable[tuple[Selector, T]]) -> None:
        """Each selector has a value, which is returned for it."""
        self.by_key_hint: defaultdict[int, list[T]] = defaultdict(list)
        self.paths: set[str] = set()
        """The fields that any selector compares."""
        self._by_field_hint: defaultdict[int, list[T]] = defaultdict(list)
        self._ranges: list[T] = []
        self._of_keys: list[T] = []
        for selector, value in entries:
            if selector.field:
                self.paths.add(selector.field)
            if not selector.digests:
                self._ranges.append(value)
            elif not selector.field:
                self._of_keys.append(value)
            by_hint = self._by_field_hint if selector.field else self.by_key_hint
            for hint in set(map(hint_in, selector.digests)):
                by_hint[hint].append(value)

    def candidates(self, origin: Origin) -> Iterator[T]:
        """Yield the values of all selectors that select ``origin``, and of a few others."""
        yield from self._ranges
        if origin.identity is not None:  # which has no hint
            yield from self._of_keys
        elif origin.key is not None:
            yield from self.by_key_hint.get(hint_of(origin.key), ())
        if self.paths:
            fingerprints = origin.key_fingerprints + origin.value_fingerprints
            for each in split(fingerprints, FINGERPRINT_BYTES):
                yield from self._by_field_hint.get(hint_of(each), ())


class ErasedOrigins:
    """Tells a reader of topics which of the records that it gets or keeps are erased."""

    def __init__(self, erasures: Iterable[Erasure]) -> None:
        selectors = [Selector(each, topic) for each in erasures for topic in each.named_topics]
        self._index = SelectorIndex((each, each) for each in selectors)

    def includes(self, origin: Origin, *, is_earlier: bool = False) -> bool:
        """Return whether any erasure selects the record; see :meth:`Selector.selects`."""
        candidates = self._index.candidates(origin)
        return any(each.selects(origin, is_earlier=is_earlier) for each in candidates)
