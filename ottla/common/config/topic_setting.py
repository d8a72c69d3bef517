"""One row of the table of topic settings: its key, allowed values, default and description."""

import re
from collections.abc import Mapping
from enum import Enum
from typing import Final

from msgspec import Struct

from ottla.common.config.deletion import Deletes
from ottla.model.errors import InvalidConfigError
from ottla.model.metadata_levels import FIRST_LEVEL, upgrade_needed

Value = bool | int | float | str | tuple[str, ...]
"""What the text of a setting stands for."""

INT32_MAX: Final = 2**31 - 1
INT64_MAX: Final = 2**63 - 1
_STRING_BYTES_MAX: Final = 2**15 - 1
"""The most bytes of a string in Kafka's protocol."""

FOREIGN_CHARACTERS_MAX: Final = 2_000
"""The default limit on a value's length. The longest in use is JSON that places replicas."""


class SettingType(Enum):
    """Kafka's types of settings; a describing tool prints them."""

    BOOLEAN = "boolean"
    INT = "int"
    LONG = "long"
    STRING = "string"
    LIST = "list"
    DOUBLE = "double"


class TopicSetting(Struct, frozen=True, kw_only=True):
    """One row of the table."""

    key: str
    type: SettingType
    default: str
    """The default value, in canonical form."""
    synonym: str
    """The broker setting that gives the default of topics which do not set ``key``; empty: none.
    """
    documentation: str
    """Effect and unit, in one or two sentences."""
    metadata_level: int = FIRST_LEVEL
    """The level from which every broker obeys it. Below that, the controller rejects it and its
    synonym."""
    deletes: Deletes | None = None
    """Declares that a wrong value of the synonym on one broker could lose data."""
    unit: str = ""
    """The unit: ``ms``, ``bytes``, ``records`` or ``replicas``, or empty where there is none."""
    minimum: int = 0
    maximum: int = INT64_MAX
    kept_maximum: int | None = None
    """Larger values are accepted, as Kafka and earlier versions do, and capped at this."""
    kept_minimum: int | None = None
    """Smaller values are accepted, as Kafka 3 does, and raised to this."""
    choices: tuple[str, ...] = ()
    """The allowed values of a string or a list's items. A string without any takes any short text.
    """
    characters_max: int = FOREIGN_CHARACTERS_MAX
    """The greatest length of a string that has no choices."""
    items: str = ""
    """A regular expression for the items of a list that has too many choices to name them."""

    @property
    def takes(self) -> str:
        """The values it takes, as the rest of a sentence that begins "it takes"."""
        match self.type:
            case SettingType.BOOLEAN:
                return "true or false"
            case SettingType.STRING:
                if not self.choices:
                    return f"text of up to {self.characters_max} characters"
                return f"one of {', '.join(self.choices)}"
            case SettingType.LIST:
                items = self.unit or ", ".join(self.choices)
                return f"nothing, or a comma-separated list of {items}"
            case SettingType.INT | SettingType.LONG:
                unit = f", in {self.unit}" if self.unit else ""
                cap = f" (capped at {self.kept_maximum})" if self.kept_maximum else ""
                cap += f" (raised to at least {self.kept_minimum})" if self.kept_minimum else ""
                return f"a whole number from {self.minimum} to {self.maximum}{unit}{cap}"
            case SettingType.DOUBLE:
                return f"a number from {self.minimum} to {self.maximum}"

    def check_level(self, configs: Mapping[str, str | None], level: int) -> None:
        """Raise :exc:`InvalidConfigError` if ``configs`` set it below its metadata level."""
        if level >= self.metadata_level:
            return
        for key in (self.key, self.synonym):
            if configs.get(key) is not None:
                raise InvalidConfigError(upgrade_needed(key, self.metadata_level))

    def parse(self, text: str) -> Value:
        """Return what ``text`` stands for; :exc:`InvalidConfigError` if it is not a value."""
        text = text.strip()
        value: Value | None
        match self.type:
            case SettingType.BOOLEAN:
                value = {"true": True, "false": False}.get(text.lower())
            case SettingType.STRING:
                is_free = not self.choices and len(text) <= self.characters_max
                is_free = is_free and text.isprintable() and len(text.encode()) <= _STRING_BYTES_MAX
                value = text if text in self.choices or is_free else None
            case SettingType.LIST:
                value = self._parse_list(text)
            case SettingType.INT | SettingType.LONG:
                value = self._parse_number(text)
            case SettingType.DOUBLE:
                value = self._parse_fraction(text)
        if value is None:
            raise self.refusal(text)
        return value

    def refusal(self, text: str) -> InvalidConfigError:
        """Say that ``text`` is no value, and what is."""
        return InvalidConfigError(f"{self.key} cannot be {shown(text)}: it takes {self.takes}")

    def kept(self, value: Value) -> Value:
        """Return what a value that is stored already amounts to."""
        if isinstance(value, int) and self.kept_maximum is not None:
            return min(value, self.kept_maximum)
        if isinstance(value, int) and self.kept_minimum is not None:
            return max(value, self.kept_minimum)
        return value

    def in_force(self, stored: str) -> str:
        """Return the canonical text of what stored text amounts to."""
        return stored if self.kept_maximum is None else str(self.kept(self.parse(stored)))

    def _parse_list(self, text: str) -> tuple[str, ...] | None:
        items = split_list(text)
        legal = all(
            item in self.choices or (self.items and re.fullmatch(self.items, item))
            for item in items
        )
        return items if legal and len(set(items)) == len(items) else None

    def _parse_number(self, text: str) -> int | None:
        # int() takes more than anyone means: "1_000", "+5", digits of other scripts.
        if _WHOLE_NUMBER.match(text) is None:
            return None
        number = int(text)
        return number if self.minimum <= number <= self.maximum else None

    def _parse_fraction(self, text: str) -> float | None:
        if _FRACTION.match(text) is None:
            return None
        number = float(text)
        return number if self.minimum <= number <= self.maximum else None


def split_list(text: str) -> tuple[str, ...]:
    """Split the text of a list setting; empty text is the empty list."""
    return tuple(item.strip() for item in text.split(",")) if text.strip() else ()


def shown(text: str) -> str:
    """Quote text that came with a request, which may be of any length."""
    cut = text if len(text) <= CHARACTERS_SHOWN else text[:CHARACTERS_SHOWN] + "..."
    return repr(cut)


CHARACTERS_SHOWN: Final = 100
_WHOLE_NUMBER = re.compile(r"-?[0-9]{1,19}\Z")
_FRACTION = re.compile(r"[0-9]{1,19}(\.[0-9]{0,19})?([eE][-+]?[0-9]{1,2})?\Z")
