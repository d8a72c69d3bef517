"""Chooses the content type of ``/metrics`` by the ``Accept`` header.

The page is valid in both versions of Prometheus' text format, because no name in it needs quoting
or escaping. A scraper that asks for neither gets 0.0.4, which every scraper reads.
"""

from typing import Final

_TEXT_0_0_4: Final = "text/plain; version=0.0.4; charset=utf-8"
_TEXT_1_0_0: Final = "text/plain; version=1.0.0; charset=utf-8"
_ESCAPINGS: Final = ("underscores", "allow-utf-8", "values")
"""The schemes that leave these names as they are; ``dots`` would double their underscores."""


def metrics_content_type(accept: str) -> str:
    """Return the type that the scraper rates highest; of equals, the first that it names."""
    chosen, best = _TEXT_0_0_4, 0.0
    for entry in accept.lower().split(","):
        kind, *others = (part.strip() for part in entry.split(";"))
        pairs = (other.partition("=") for other in others)
        parameters = {name: value.strip('"') for name, _, value in pairs}
        offered, quality = _offered(kind, parameters), _quality(parameters.get("q", "1"))
        if offered is not None and quality > best:
            chosen, best = offered, quality
    return chosen


def _offered(kind: str, parameters: dict[str, str]) -> str | None:
    if kind not in ("text/plain", "text/*", "*/*"):
        return None
    version = parameters.get("version", "0.0.4")
    escaping = parameters.get("escaping", _ESCAPINGS[0])
    if version == "1.0.0" and escaping in _ESCAPINGS:
        return f"{_TEXT_1_0_0}; escaping={escaping}"
    return _TEXT_0_0_4 if version == "0.0.4" else None


def _quality(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return 0.0
