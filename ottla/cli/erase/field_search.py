"""Finds the records of one topic in which a field has certain values, as the brokers will."""

import json
from collections.abc import Sequence
from typing import Final

from ottla.cli.failure import CommandError
from ottla.client.schemas.decoder import Decoded, RecordDecoder
from ottla.common.erasing.fields import fields_of, plain_content
from ottla.common.record.batch import RecordBatch
from ottla.common.record.records import Record
from ottla.model.erasure_requests import TopicSelection
from ottla.model.wording import counted, named

KNOWN_PATHS_MAX: Final = 100
"""The fields that are remembered for the message about a misspelt one."""


class FieldSearch:
    """The search in one topic."""

    def __init__(
        self, topic: str, selections: Sequence[TopicSelection], decoder: RecordDecoder
    ) -> None:
        self._topic = topic
        self._decoder = decoder
        self._wanted = {(each.path, value) for each in selections for value in each.values}
        self._unseen = {each.path for each in selections}
        self._unmatched = set(self._unseen)
        self._known: set[str] = set()
        self._opaque = 0

    def may_match(self, batch: RecordBatch) -> bool:
        """Return whether the records of a batch must be read, which they always must."""
        return bool(batch.header.record_count)

    async def select(self, records: Sequence[Record]) -> list[Record]:
        """Return those that have one of the values; raises :exc:`CommandError` if unknown."""
        selected = []
        parts = [each async for each in self._decoder.decode_each(records)]
        for record, part in zip(records, parts, strict=True):
            undecoded = part.value.problem if part.value and part.value.json is None else ""
            if problem := self._decoder.problem_of(part) or undecoded:
                raise CommandError(
                    f"a record of topic {self._topic} cannot be searched for a field: {problem}"
                )
            value = _content(record.value, part.value)
            self._opaque += value is None and bool(record.value)
            fields = {*fields_of(_content(record.key, part.key)), *fields_of(value)}
            self._note({path for path, _ in fields})
            if matches := fields & self._wanted:
                self._unmatched.difference_update(path for path, _ in matches)
                selected.append(record)
        return selected

    def warnings(self) -> list[str]:
        """Return what was not found. A field that no record has raises :exc:`CommandError`."""
        if self._unseen and (self._known or self._opaque):
            fields = f"one of {named(sorted(self._known))}" if self._known else "--key instead"
            raise CommandError(
                f"no record of topic {self._topic} has a value in the field {min(self._unseen)}; "
                f"specify {fields}"
            )
        warnings = [
            f"no record of topic {self._topic} has the value in the field {path}"
            for path in sorted(self._unmatched)
        ]
        if self._opaque:
            warnings.append(
                f"topic {self._topic} has {counted(self._opaque, 'record')} whose value is neither "
                "JSON nor has a schema of this cluster; no field selects those"
            )
        return warnings

    def _note(self, paths: set[str]) -> None:
        self._unseen -= paths
        if self._unseen and len(self._known) < KNOWN_PATHS_MAX:
            # The name of a nested field may be a key of a map, and so be personal.
            self._known.update(path.partition(".")[0] for path in paths)


def _content(stored: bytes | None, decoded: Decoded | None) -> object:
    if decoded is not None and decoded.json is not None:
        return json.loads(decoded.json)
    return plain_content(stored)
