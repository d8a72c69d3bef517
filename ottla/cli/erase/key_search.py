"""Finds the records that have the keys which a user has typed, and the bytes of those keys."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

from ottla.cli.erase.key_file import GivenKey
from ottla.cli.erase.key_forms import Spelling, is_searchable, stored_spellings, typed_spellings
from ottla.cli.failure import CommandError
from ottla.client.schemas.decoder import RecordDecoder
from ottla.common.record.batch import RecordBatch
from ottla.common.record.reader import iterate_records
from ottla.common.record.records import Record, record_bytes
from ottla.common.schemas.codec.framing import frame_of
from ottla.model.wording import counted, named, plural

SEARCHED_KEYS_MAX: Final = 8
"""For more keys, reading the records is quicker than searching a batch for each key."""

KNOWN_KEYS_MAX: Final = 100_000
"""The stored keys for which it is remembered whether they match."""

_MENTION_BYTES_MIN: Final = 5
"""Shorter text occurs in records by chance."""


class KeySearch:
    """The search for some keys in several topics."""

    def __init__(self, given: Sequence[GivenKey], decoder: RecordDecoder | None) -> None:
        """Without a ``decoder``, keys are compared byte for byte."""
        self.stored: set[bytes] = set()
        """The keys of the matching records."""
        self._given = given
        self._decoder = decoder
        self._wanted: defaultdict[Spelling, set[bytes]] = defaultdict(set)
        for text, _ in given:
            for spelling in typed_spellings(text) if decoder else [text]:
                self._wanted[spelling].add(text)
        texts = {each.text for each in given}
        self._needles = texts if len(texts) <= SEARCHED_KEYS_MAX else set()
        self._can_skip = bool(self._needles) and (not decoder or all(map(is_searchable, texts)))
        self._topic = ""
        self._matches: dict[bytes, bool] = {}
        self._found: set[bytes] = set()
        self._forms: Counter[tuple[str, str]] = Counter()
        self._mentions: dict[bytes, str] = {}
        self._undecoded: set[str] = set()
        self._numbered: defaultdict[bytes, dict[str, str]] = defaultdict(dict)
        """For each typed number, the topics in which it is a key's only field, with its name."""

    def begin(self, topic: str) -> None:
        """Take the batches of another topic from now on."""
        self._topic = topic
        self._matches.clear()

    def may_match(self, batch: RecordBatch) -> bool:
        """Return whether the records of a batch must be read."""
        content = record_bytes(batch).lower() if self._needles else b""
        mentioned = [text for text in self._needles if text.lower() in content]
        self._mentions |= dict.fromkeys(mentioned, self._topic)
        if mentioned or not self._can_skip:
            return True
        return self._decoder is not None and _has_schema(next(iterate_records(batch), None))

    async def select(self, records: Sequence[Record]) -> list[Record]:
        """Return those that have one of the keys; raises :exc:`CommandError` if that is unknown."""
        if len(self._matches) > KNOWN_KEYS_MAX:
            self._matches.clear()
        matches = self._matches
        new = {it.key: it for it in records if it.key is not None and it.key not in matches}
        decoded = await self._decode(list(new.values()))
        for key in new:
            matches[key] = self._is_wanted(key, decoded.get(key))
        return [each for each in records if each.key is not None and matches[each.key]]

    def check_is_unambiguous(self) -> None:
        """Raise :exc:`CommandError` if a number is the id of rows in several tables."""
        for fields in self._numbered.values():
            if len(fields) > 1:
                topic, name = min(fields.items())
                raise CommandError(
                    f"the key is the number of a row in each of {named(sorted(fields))}, "
                    "and those may belong to different people; specify a selection for each topic, "
                    f"as in --where {topic}:{name}=VALUE"
                )

    def notes(self) -> list[str]:
        """Return in which other forms the keys were found."""
        return [
            f"topic {topic} stores {counted(count, 'matching key')} {form}"
            for (topic, form), count in self._forms.items()
        ]

    def warnings(self) -> list[str]:
        """Return which keys have no record, and what may explain that."""
        missing = [each for each in self._given if each.text not in self._found]
        if not missing:
            return []
        places = named([each.place for each in missing])
        warnings = [f"no record has the {plural(len(missing), 'key')} in {places}"]
        warnings += (
            f"the text in {place} occurs in topic {self._mentions[text]}, but not as the whole key "
            "of a selected record; check its case, and what the topic's keys are"
            for text, place in missing
            if text in self._mentions and len(text) >= _MENTION_BYTES_MIN
        )
        warnings += (
            f"keys of topic {topic} seem to have a schema that is not in the registry; if they are "
            "in another one, specify --schema-registry"
            for topic in sorted(self._undecoded)
        )
        return warnings

    def _is_wanted(self, key: bytes, decoded: bytes | None) -> bool:
        spellings = list(stored_spellings(key, decoded)) if self._decoder else [(key, "")]
        hits = [(spelling, form) for spelling, form in spellings if spelling in self._wanted]
        if not hits:
            return False
        self._found.update(text for spelling, _ in hits for text in self._wanted[spelling])
        if (form := hits[0][1]) and key not in self.stored:
            self._forms[self._topic, form] += 1
        self.stored.add(key)
        whole = next((each for each, _ in spellings if isinstance(each, frozenset)), ())
        for name, value in whole if len(whole) == 1 else ():
            if value.isdecimal() and value.encode() in self._wanted:
                self._numbered[value.encode()][self._topic] = name
        return True

    async def _decode(self, records: list[Record]) -> dict[bytes | None, bytes]:
        if self._decoder is None:
            return {}
        keys = [each._replace(value=None) for each in records if _has_schema(each)]
        parts = [each async for each in self._decoder.decode_each(keys)]
        decoded: dict[bytes | None, bytes] = {}
        for record, part in zip(keys, parts, strict=True):
            if part.key is not None and part.key.json is not None:
                decoded[record.key] = part.key.json
            elif self._decoder.failure or (part.key is not None and part.key.is_forbidden):
                raise CommandError(
                    f"the keys of topic {self._topic} cannot be decoded: "
                    f"{self._decoder.problem_of(part)}. To compare their bytes, specify --exact"
                )
            else:
                self._undecoded.add(self._topic)
        return decoded


def _has_schema(record: Record | None) -> bool:
    return record is not None and frame_of(record.key, record.headers, "key") is not None
