"""The kinds of value that a broker setting takes.

A kind describes its allowed values, as the rest of a sentence that begins "it takes". It also
returns the *canonical* form of a text, which is the same for all spellings of a value, or ``None``
if the text is invalid.
"""

import ipaddress
import re
from typing import Final, Protocol

from msgspec import Struct

from ottla.common.config.addresses import parse_address, parse_addresses, parse_voters
from ottla.common.config.brokers.listeners import (
    parse_grpc_listeners,
    parse_listeners,
    parse_protocol_map,
    write_grpc_listeners,
    write_listeners,
)
from ottla.common.config.topic_setting import TopicSetting
from ottla.common.config.topic_settings import INT64_MAX, canonical_value
from ottla.model.store_location import parse_location

TEXT_CHARACTERS_MAX: Final = 256
"""The name of a rack travels with every answer to a request for metadata."""

SECRET_CHARACTERS_MIN: Final = 32
"""Anyone who reads one signature can try secrets offline, so a password is not enough."""

HIDDEN: Final = "(hidden)"
"""Stands for a secret wherever settings are listed."""

_FRACTION = re.compile(r"[0-9]{1,19}(\.[0-9]{0,19})?([eE][-+]?[0-9]{1,3})?\Z")
_WHOLE_NUMBER = re.compile(r"-?[0-9]{1,19}\Z")


_URL: Final = r"https?://([^\s/?#@]*@)?([\w.-]+|\[[0-9A-Fa-f:]+\])(:\d{1,5})?(/[\w.~%/-]*)?"
_URLS: Final = re.compile(rf"({_URL}( *, *{_URL})*)?", re.ASCII)


class Kind(Protocol):
    """What one setting takes."""

    @property
    def takes(self) -> str:
        """The rest of a sentence that begins "it takes"."""

    def canonical(self, text: str) -> str | None:
        """Return the one way to write ``text``, which has no blanks around it."""


class Flag(Struct, frozen=True):
    """A value that is ``true`` or ``false``."""

    @property
    def takes(self) -> str:
        return "true or false"

    def canonical(self, text: str) -> str | None:
        return text.lower() if text.lower() in {"true", "false"} else None


class Number(Struct, frozen=True):
    """A whole number in a range."""

    minimum: int = 0
    maximum: int = INT64_MAX
    unit: str = ""
    kept_maximum: int = INT64_MAX
    """A larger number, such as one that stands for "no limit", is accepted and lowered to this."""

    @property
    def takes(self) -> str:
        unit = f", in {self.unit}" if self.unit else ""
        return f"a whole number from {self.minimum} to {self.maximum}{unit}"

    def canonical(self, text: str) -> str | None:
        # int() takes more than anyone means: "1_000", "+5", digits of other scripts.
        if _WHOLE_NUMBER.match(text) is None:
            return None
        number = int(text)
        if not self.minimum <= number <= self.maximum:
            return None
        return str(min(number, self.kept_maximum))


class Fraction(Struct, frozen=True):
    """A number that need not be whole, and is not below zero."""

    @property
    def takes(self) -> str:
        return "a number of 0 or more"

    def canonical(self, text: str) -> str | None:
        return text if _FRACTION.match(text) is not None else None


class Choice(Struct, frozen=True):
    """One of a few words; or nothing, if ``optional``."""

    words: tuple[str, ...]
    optional: bool = False

    @property
    def takes(self) -> str:
        return f"one of {', '.join(self.words)}"

    def canonical(self, text: str) -> str | None:
        if not text and self.optional:
            return ""
        return text.lower() if text.lower() in self.words else None


class Text(Struct, frozen=True):
    """A short name, or nothing."""

    characters_max: int = TEXT_CHARACTERS_MAX

    @property
    def takes(self) -> str:
        return f"up to {self.characters_max} printable characters"

    def canonical(self, text: str) -> str | None:
        return text if text.isprintable() and len(text) <= self.characters_max else None


class Location(Struct, frozen=True):
    """An object store, or nothing. An invalid one may contain a secret."""

    @property
    def takes(self) -> str:
        return "a directory, or a URL that begins with s3://, gs:// or az://"

    def canonical(self, text: str) -> str | None:
        """Raises :exc:`InvalidConfigError` itself, because a caller would quote ``text``."""
        return str(parse_location(text)) if text else ""


class Secrets(Struct, frozen=True):
    """Secrets, or nothing. The value must not appear in any message or response."""

    @property
    def takes(self) -> str:
        return (
            f"secrets of {SECRET_CHARACTERS_MIN} or more printable ASCII characters (openssl rand "
            "-hex 32), separated by commas or white space"
        )

    def canonical(self, text: str) -> str | None:
        words = text.replace(",", " ").split()
        is_valid = text.isascii() and all(
            len(word) >= SECRET_CHARACTERS_MIN and word.isprintable() for word in words
        )
        return ",".join(words) if is_valid else None


class SecretUrls(Secrets, frozen=True):
    """URLs that may contain a password, or nothing."""

    @property
    def takes(self) -> str:
        return "URLs such as https://USER:PASSWORD@HOST:PORT, separated by commas"

    def canonical(self, text: str) -> str | None:
        return text if _URLS.fullmatch(text) else None


class FilePath(Struct, frozen=True):
    """The path of a file or directory, or nothing; ``~`` is the home directory."""

    @property
    def takes(self) -> str:
        return "the path of a file or directory"

    def canonical(self, text: str) -> str | None:
        return None if "\0" in text else text


class Host(Struct, frozen=True):
    """A name or an address of this machine, or of all that it has."""

    @property
    def takes(self) -> str:
        """The accepted values, as the documentation words them."""
        return "a host without a port, e.g. 127.0.0.1 or 0.0.0.0"

    def canonical(self, text: str) -> str | None:
        """Return the host in canonical form, or ``None`` if it is invalid."""
        bare = text.removeprefix("[").removesuffix("]")
        try:
            if ":" in bare:
                return str(ipaddress.IPv6Address(bare))
            return parse_address(f"{bare}:0").host
        except ValueError:
            return None


class HostPort(Struct, frozen=True):
    """An address; or nothing, if ``optional``."""

    optional: bool = False

    @property
    def takes(self) -> str:
        return "host:port, e.g. 127.0.0.1:7092 or [::1]:7092"

    def canonical(self, text: str) -> str | None:
        if not text and self.optional:
            return ""
        try:
            return str(parse_address(text))
        except ValueError:
            return None


class Addresses(Struct, frozen=True):
    """Addresses with commas between them; or nothing."""

    @property
    def takes(self) -> str:
        """The accepted values, as the documentation words them."""
        return "HOST:PORT for each broker, separated by commas"

    def canonical(self, text: str) -> str | None:
        """Return the addresses in canonical form, or ``None`` if they are invalid."""
        try:
            return ",".join(map(str, parse_addresses(text)))
        except ValueError:
            return None


class Voters(Struct, frozen=True):
    """Nodes with addresses, as Kafka writes them: ``0@host:7092,1@other:7092``; or nothing."""

    @property
    def takes(self) -> str:
        """The accepted values, as the documentation words them."""
        return "ID@HOST:PORT for each voter, separated by commas, each id and address once"

    def canonical(self, text: str) -> str | None:
        """Return the voters in canonical form, or ``None`` if they are invalid."""
        if not text:
            return ""
        try:
            voters = parse_voters(text)
        except ValueError:
            return None
        return ",".join(f"{node_id}@{address}" for node_id, address in voters.items())


class Listeners(Struct, frozen=True):
    """Names with addresses, as Kafka writes them: ``LAN://host:9092,NET://host:9093``; or none."""

    @property
    def takes(self) -> str:
        """The accepted values, as the documentation words them."""
        return "NAME://HOST:PORT for each listener, separated by commas, each name once"

    def canonical(self, text: str) -> str | None:
        """Return the listeners in canonical form, or ``None`` if they are invalid."""
        try:
            return write_listeners(parse_listeners(text))
        except ValueError:
            return None


class GrpcListeners(Struct, frozen=True):
    """An address, or names with addresses like :class:`Listeners`; or nothing, if ``optional``."""

    optional: bool = False

    @property
    def takes(self) -> str:
        """The accepted values, as the documentation words them.

        This omits listener names, which are for the few who have several networks.
        """
        return HostPort().takes

    def canonical(self, text: str) -> str | None:
        """Return the gRPC listeners in canonical form, or ``None`` if they are invalid."""
        if not text and self.optional:
            return ""
        try:
            return write_grpc_listeners(parse_grpc_listeners(text))
        except ValueError:
            return None


class Choices(Struct, frozen=True):
    """Some of a few words, with commas between them."""

    words: tuple[str, ...]

    @property
    def takes(self) -> str:
        return f"one or more of {', '.join(self.words)}, separated by commas"

    def canonical(self, text: str) -> str | None:
        chosen = [each.strip().upper() for each in text.split(",") if each.strip()]
        known = chosen and all(each in self.words for each in chosen)
        return ",".join(dict.fromkeys(chosen)) if known else None


class Principals(Struct, frozen=True):
    """Users, as Kafka's setting writes them: their names may have commas."""

    @property
    def takes(self) -> str:
        return "principals separated by semicolons, e.g. User:admin;User:CN=ops,O=Example"

    def canonical(self, text: str) -> str | None:
        principals = [each.strip() for each in text.split(";") if each.strip()]
        if any(not each.startswith("User:") or each == "User:" for each in principals):
            return None
        return ";".join(dict.fromkeys(principals))


class ProtocolMap(Struct, frozen=True):
    """What each listener speaks, as Kafka writes it: ``LAN:PLAINTEXT,NET:SSL``; or nothing."""

    @property
    def takes(self) -> str:
        """The accepted values, as the documentation words them."""
        return (
            "NAME:PROTOCOL for each listener, separated by commas; protocols: PLAINTEXT, SSL, "
            "SASL_PLAINTEXT, SASL_SSL, AUTO"
        )

    def canonical(self, text: str) -> str | None:
        """Return the map of protocols in canonical form, or ``None`` if it is invalid."""
        try:
            protocols = parse_protocol_map(text)
        except ValueError:
            return None
        return ",".join(f"{name}:{protocol}" for name, protocol in protocols.items())


class TopicDefault(Struct, frozen=True):
    """Whatever a topic setting takes; raises that setting's own sentence instead of ``None``."""

    row: TopicSetting
    """The row of the topic setting, under the broker's key."""
    topic_key: str

    @property
    def takes(self) -> str:
        return self.row.takes

    def canonical(self, text: str) -> str | None:
        self.row.parse(text)  # rejects with the broker's name of the setting
        return canonical_value(self.topic_key, text)


class Multiple(Struct, frozen=True):
    """A number in a unit coarser than that of the setting it stands for."""

    of: TopicDefault
    unit: str
    unit_ms: int

    @property
    def _number(self) -> Number:
        return Number(self.of.row.minimum, INT64_MAX // self.unit_ms, self.unit)

    @property
    def takes(self) -> str:
        return self._number.takes

    def canonical(self, text: str) -> str | None:
        """Return the value in milliseconds; -1, which means no limit, stays what it is."""
        if (number := self._number.canonical(text)) is None:
            return None
        return number if int(number) < 0 else str(int(number) * self.unit_ms)
