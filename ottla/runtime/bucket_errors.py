"""Turns obstore's errors into ours.

Its messages quote requests and responses, which may contain keys, tokens and signatures. So only
the HTTP status and the store's error code are taken from them, and the rest is our own text.
"""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import Final

from ottla.model.store_location import BucketUrl
from ottla.runtime.bucket_credentials import KEY_VARIABLES
from ottla.runtime.objects import (
    ObjectMissingError,
    StoreError,
    StoreRejectedError,
    StoreUnavailableError,
)

_STATUS: Final = re.compile(r"(?:status code: |\(code: )([0-9]{3})\b")
_CODE: Final = re.compile(r"(?:<Code>|\(code: )([A-Za-z.]{1,60})[<)]")

_NO_OBJECT: Final = frozenset({"NoSuchKey", "BlobNotFound"})
_NO_BUCKET: Final = frozenset({"NoSuchBucket", "ContainerNotFound", "InvalidBucketName"})
_OTHER_REGION: Final = frozenset({"AuthorizationHeaderMalformed", "PermanentRedirect"})
_BAD_KEY: Final = frozenset({"AccessDenied", "ExpiredToken", "InvalidToken", "InvalidSecurity"})
_TRANSIENT: Final = frozenset({"RequestTimeout", "IncompleteBody", "InternalError", "SlowDown"})
_TRANSIENT_STATUSES: Final = frozenset({408, 409, 429, *range(500, 600)}) - {501}

_REACHABLE: Final = "check the endpoint, and that the store is running"
_CAUSES: Final = (
    ("ConnectionRefused", f"the connection was refused; {_REACHABLE}"),
    ("dns error", f"its host name was not found; {_REACHABLE}"),
    ("kind: Timeout", f"it did not respond in time; {_REACHABLE}"),
    ("InvalidCertificate", "its TLS certificate is not valid; name its CA in SSL_CERT_FILE"),
    ("InvalidMessage", "it does not use TLS; specify an endpoint with http://"),
    ("TokenRequest", "the request for an access token failed; check the credentials"),
    ("Metadata", f"its response is not that of an object store; {_REACHABLE}"),
    ("InvalidListResponse", f"its response is not that of an object store; {_REACHABLE}"),
)
"""Words in the description of a request that got no valid response."""


def status_of(text: str) -> int:
    """Return the HTTP status in an error's text; 0 if it has none."""
    return int(found[1]) if (found := _STATUS.search(text)) else 0


def code_of(text: str) -> str:
    """Return the store's error code in an error's text; empty if it has none."""
    return found[1] if (found := _CODE.search(text)) else ""


def translated(text: str, url: BucketUrl, endpoint: str, name: str) -> StoreError:
    """Return the error for the text of one that a call about the object ``name`` raised."""
    status, code = status_of(text), code_of(text)
    store = url.base + (f" at {endpoint}" if endpoint else "")
    response = f"HTTP {status} {code}".strip() if status else code
    if code in _NO_OBJECT:
        return ObjectMissingError(f"{url.base}/{name} is missing")
    if status in _TRANSIENT_STATUSES or code in _TRANSIENT:
        return StoreUnavailableError(f"{store} is unavailable ({response}); retry later")
    if code in _OTHER_REGION or "redirect without LOCATION" in text:
        return StoreRejectedError(
            f"{store} is in another region; specify it with the option region=NAME, or AWS_REGION"
        )
    if response:
        return StoreRejectedError(
            f"{store} rejected the request ({response}): {_rejection(status, code, url)}"
        )
    cause = next((cause for word, cause in _CAUSES if word in text), None)
    return StoreUnavailableError(
        f"cannot reach {store}: {cause or f'the connection failed; {_REACHABLE}'}"
    )


def _rejection(status: int, code: str, url: BucketUrl) -> str:
    if code in _NO_BUCKET:
        return f"the bucket {url.bucket} does not exist; create it, or correct its name"
    if code == "RequestTimeTooSkewed":
        return "this machine's clock is wrong; correct it"
    if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN) or code in _BAD_KEY:
        keys = "the machine's role" if url.credentials else KEY_VARIABLES[url.scheme]
        return (
            f"the credentials are wrong or lack a permission; check {keys}, which must allow "
            "listing, reading, writing and deleting"
        )
    if status == HTTPStatus.NOT_IMPLEMENTED:
        return "the store lacks a feature; use one that supports conditional writes"
    return "check the endpoint and the bucket"
