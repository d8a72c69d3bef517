"""``If-Match`` and ``If-None-Match``, as section 13 of RFC 9110 defines them.

An entity tag includes its quotes. ``None`` is the tag of a resource that does not exist.
"""

import re
from collections.abc import Mapping
from typing import Final

from msgspec import Struct

from ottla.broker.http.port.errors import HttpRequestError

ANY_TAG: Final = frozenset({"*"})

_TAG: Final = re.compile(r'(?:W/)?"[\x21\x23-\x7e\x80-\xff]*+"')
_TAGS: Final = re.compile(rf"[ \t,]*+(?:{_TAG.pattern}[ \t]*+(?:,[ \t,]*+|\Z))++")


class Preconditions(Struct, frozen=True):
    """The tags of each header; none if it is missing."""

    match: frozenset[str] = frozenset()
    none_match: frozenset[str] = frozenset()

    def __bool__(self) -> bool:
        return bool(self.match or self.none_match)

    def passes_match(self, tag: str | None) -> bool:
        """Evaluate ``If-Match``, in which a weak tag matches nothing."""
        return not self.match or (tag is not None and not self.match.isdisjoint({"*", tag}))

    def passes_none_match(self, tag: str | None) -> bool:
        """Evaluate ``If-None-Match``, in which a weak tag equals the strong one."""
        return tag is None or self.none_match.isdisjoint({"*", tag, f"W/{tag}"})


def preconditions_of(headers: Mapping[str, str]) -> Preconditions:
    """Raise :exc:`HttpRequestError` for a malformed header: ignoring it would overwrite data."""
    return Preconditions(_tags(headers, "If-Match"), _tags(headers, "If-None-Match"))


def reject_unevaluated(method: str, headers: Mapping[str, str], *, has_tag: bool) -> None:
    """Raise :exc:`HttpRequestError` for a precondition that would have no effect.

    No resource has a date. A read may ignore the headers of caches, which only save bytes.
    """
    names = ["If-Unmodified-Since"] if has_tag else ["If-Unmodified-Since", "If-Match"]
    if not has_tag and method not in {"GET", "HEAD"}:
        names.append("If-None-Match")
    for name in names:
        if name.lower() in headers:
            raise HttpRequestError(
                400,
                f"the header {name} is not supported for this request, so nothing was done; omit "
                "it, or use If-Match or If-None-Match at /v1/topics/TOPIC/keys/KEY",
            )


def _tags(headers: Mapping[str, str], name: str) -> frozenset[str]:
    if (text := headers.get(name.lower())) is None:
        return frozenset()
    if text == "*":
        return ANY_TAG
    if not _TAGS.fullmatch(text):
        raise HttpRequestError(
            400,
            f"the header {name} is not valid: {text[:100]!r}; specify *, or the ETag of a "
            "response with its double quotes",
        )
    return frozenset(_TAG.findall(text))
