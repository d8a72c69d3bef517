"""Turns obstore's errors into ours.

Its messages quote requests and responses, which may contain keys, tokens and signatures. So only
the HTTP status and the store's error code are taken from them, and the rest is our own text.
"""

import re
from typing import Final, Literal

from msgspec import Struct

from ottla.common.runtime.bucket_causes import (
    CAUSES,
    EXPIRED,
    REGION,
    UNCONDITIONAL,
    UNSUPPORTED,
    Cause,
)
from ottla.common.runtime.bucket_credentials import Credentials
from ottla.common.runtime.objects import (
    ObjectDeniedError,
    ObjectMissingError,
    StoreError,
    StoreRejectedError,
    StoreUnavailableError,
)
from ottla.model.store_location import BucketUrl

type Action = Literal["list", "read", "write", "create", "delete"]

_STATUS: Final = re.compile(r"(?:status code: |\(code: )([0-9]{3})\b")
_CODE: Final = re.compile(r"(?:<Code>|\(code: )([A-Za-z][A-Za-z0-9.]{1,59})[<)]")
_TOKEN_CODE: Final = re.compile(r"\b(AADSTS[0-9]{1,9}|invalid_grant|invalid_client)\b")
_MESSAGE: Final = re.compile(
    r"(?:<(?:Message|Details|AuthenticationErrorDetail|Header|HeaderName|ArgumentName)>"
    r'|failed for key \S+ |"error_description")([^<\n]{0,2000})'
)
_TOKEN_FILE: Final = re.compile(r"(Failed to read|Error reading) (\w+ )?token file")

_NO_OBJECT: Final = frozenset({"NoSuchKey", "BlobNotFound"})

_REACHABLE: Final = "check the endpoint, and that the store is running"
_WITHOUT_RESPONSE: Final = (
    ("ConnectionRefused", "the connection was refused"),
    ("dns error", "its host name was not found"),
    ("kind: Timeout", "it did not respond in time"),
    ("source: Metadata", "its response is not that of an object store"),
    ("InvalidListResponse", "its response is not that of an object store"),
)
_WITHOUT_TLS: Final = (
    ("NotValidForName", "its TLS certificate is for another host name; correct the endpoint"),
    (
        "ExpiredContext",
        "its TLS certificate has expired; renew it, or correct this machine's clock",
    ),
    ("InvalidCertificate", "its TLS certificate is not valid; name its CA in SSL_CERT_FILE"),
    ("InvalidMessage", "it does not use TLS; specify an endpoint with http://"),
)
"""Words in the description of a request that got no valid response."""


class Failure:
    """One of obstore's errors. It may contain secrets, so it is never shown or chained."""

    def __init__(self, error: Exception) -> None:
        self.text: Final = str(error)
        status = _STATUS.search(self.text)
        code = _CODE.search(self.text) or _TOKEN_CODE.search(self.text)
        self.status: Final = int(status[1]) if status else 0
        self.code: Final = code[1] if code else ""
        self.response: Final = f"HTTP {self.status} {self.code}".strip() if status else self.code
        """Safe to show; empty if there was none."""

    @property
    def cause(self) -> Cause | None:
        """The cause of the response, if it is a known one."""
        message = "\n".join(_MESSAGE.findall(self.text))
        return next((c for c in CAUSES if c.matches(self.status, self.code, message)), None)

    @property
    def is_rejection(self) -> bool:
        """Whether the same request would fail again."""
        cause = self.cause
        return cause.error is not StoreUnavailableError if cause else bool(self.response)


class Translator(Struct, frozen=True):
    """Explains the failures of one bucket."""

    url: BucketUrl
    endpoint: str
    credentials: Credentials

    def error(self, failure: Failure, action: Action, name: str) -> StoreError:
        """Return the error of a call about the object or directory ``name``."""
        return self._of_token(failure) or self._of_store(failure, action, name)

    def _of_store(self, failure: Failure, action: Action, name: str) -> StoreError:
        store = self.url.base + (f" at {self.endpoint}" if self.endpoint else "")
        if "redirect without LOCATION" in failure.text:
            return StoreRejectedError(f"{store} redirected the request: {REGION.text}")
        if not failure.response:
            return _unreachable(failure, store, _REACHABLE)
        if failure.code in _NO_OBJECT and action == "read":
            return ObjectMissingError(f"{self.url.base}/{name} is missing")
        cause = self._cause(failure, action)
        why = f"({failure.response}): {self._text(cause, action)}"
        if cause.error is StoreUnavailableError:
            return StoreUnavailableError(f"{store} is unavailable {why}")
        if cause.error is ObjectDeniedError and action != "list":
            return ObjectDeniedError(f"cannot {action} {self.url.base}/{name} {why}")
        return StoreRejectedError(f"{store} rejected the request {why}")

    def _cause(self, failure: Failure, action: Action) -> Cause:
        cause = failure.cause
        if cause is EXPIRED and self.credentials.is_renewed:
            text = "the token has expired before its renewal; retry, and check this machine's clock"
            return Cause(StoreUnavailableError, text)
        if cause is UNSUPPORTED and action == "create":
            return UNCONDITIONAL
        if cause is UNSUPPORTED and action == "delete" and self.url.scheme == "s3":
            text = "the store cannot delete objects in bulk; set AWS_DISABLE_BULK_DELETE=true"
            return Cause(StoreRejectedError, text)
        if cause is None and action == "create":
            return Cause(StoreRejectedError, "check that the store supports conditional writes")
        return cause or Cause(StoreRejectedError, "check the endpoint and the bucket")

    def _of_token(self, failure: Failure) -> StoreError | None:
        """Return the error if no token could be obtained, so that the store got no request."""
        remedy = f"check {self.credentials.source}"
        service = f"the token service for {self.url.base}"
        if _TOKEN_FILE.search(failure.text):
            return StoreRejectedError(f"cannot read the token file for {self.url.base}; {remedy}")
        if not any(words in failure.text for words in self.credentials.token_requests):
            return None
        if not failure.response:
            return _unreachable(failure, service, f"{remedy}, and the network")
        if not failure.is_rejection:
            return StoreUnavailableError(
                f"{service} is unavailable ({failure.response}); retry later"
            )
        why = f"the identity is unknown or not trusted, or its secret is wrong; {remedy}"
        if failure.cause is EXPIRED:
            why = self._text(EXPIRED, "read")
        return StoreRejectedError(f"{service} rejected the request ({failure.response}): {why}")

    def _text(self, cause: Cause, action: Action) -> str:
        source = self.credentials.source
        return cause.text.format(bucket=self.url.bucket, action=action, credentials=source)


def _unreachable(failure: Failure, server: str, remedy: str) -> StoreError:
    for word, text in _WITHOUT_TLS:
        if word in failure.text:
            return StoreRejectedError(f"cannot reach {server}: {text}")
    found = (text for word, text in _WITHOUT_RESPONSE if word in failure.text)
    return StoreUnavailableError(
        f"cannot reach {server}: {next(found, 'the connection failed')}; {remedy}"
    )
