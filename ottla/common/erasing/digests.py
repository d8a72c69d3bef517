"""What an erasure stores in place of keys and values.

A *digest* is a two-byte *hint*, followed by a salted hash. The hint is a part of the CRC-32, and
has no salt. So one look-up rules out nearly all other keys, however many erasures there are.
"""

from collections.abc import Iterable
from hashlib import blake2b
from typing import Final

from ottla.common.record.keys import hint_of
from ottla.model.erasures import DIGEST_BYTES, IDENTITY_DIGEST_BYTES

_HINT_BYTES: Final = 2


def digests_of(contents: Iterable[bytes], salt: bytes) -> bytes:
    """Return what an erasure stores of keys, or of the fingerprints of a field."""
    return b"".join(sorted({digest_of(each, salt) for each in contents}))


def digest_of(content: bytes, salt: bytes) -> bytes:
    """Return the digest of one key or fingerprint."""
    hashed = blake2b(content, digest_size=DIGEST_BYTES - _HINT_BYTES, key=salt).digest()
    return hint_of(content).to_bytes(_HINT_BYTES) + hashed


def identity_digest_of(identity: bytes, salt: bytes) -> bytes:
    """Return the digest of a key's identity. It has no hint, so that more fit into an erasure."""
    return blake2b(identity, digest_size=IDENTITY_DIGEST_BYTES, key=salt).digest()


def hint_in(digest: bytes) -> int:
    """Return the hint with which a digest begins."""
    return int.from_bytes(digest[:_HINT_BYTES])


def split(joined: bytes, size_bytes: int) -> frozenset[bytes]:
    """Return the digests or fingerprints that are stored one after another."""
    return frozenset(joined[at : at + size_bytes] for at in range(0, len(joined), size_bytes))
