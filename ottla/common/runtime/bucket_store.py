"""An object store in a bucket of S3, Google Cloud Storage or Azure, through obstore.

obstore's calls block without holding the GIL. Its first request starts threads, without which a
forked child would hang, so such a child fails an assertion instead.

S3's Object Lock requires a checksum with each upload, and some other stores for S3 reject one. So a
rejected upload is repeated in the other form, and the form that works is kept.
"""

import builtins
import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import cache, partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, Final, Literal, NoReturn

from ottla.common.runtime.bucket_causes import CHECKSUM, LOCKED
from ottla.common.runtime.bucket_credentials import KEY_VARIABLES, require_credentials
from ottla.common.runtime.bucket_errors import Action, Failure, Translator
from ottla.common.runtime.objects import (
    Content,
    ObjectDeniedError,
    StoredObject,
    StoreRejectedError,
    checked_name,
    delete_each,
    pieces_of,
)
from ottla.model.extras import how_to_install
from ottla.model.limits import MIB
from ottla.model.store_location import ENDPOINT, BucketUrl

if TYPE_CHECKING:
    from obstore.store import AzureStore, GCSStore, S3Store

type _Client = "S3Store | GCSStore | AzureStore"
type _Mode = Literal["create", "overwrite"]

TIMEOUTS: Final = {
    "check": {"timeout": "3s"},
    "usual": {"read_timeout": "20s", "timeout": "10m"},
    "upload": {"timeout": "2m"},
}
"""For each kind of request. ``read_timeout`` detects a stall, but also covers a whole upload."""

UPLOAD_BYTES_MIN: Final = 1 * MIB

RETRIES: Final = {"max_retries": 3, "retry_timeout": timedelta(seconds=1)}
"""Instead of three minutes, during which a wrong endpoint would go unreported."""

_ENDPOINT_VARIABLES: Final = {
    "s3": ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"),
    "gs": ("GOOGLE_BASE_URL",),
    "az": ("AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"),
}
_ENDPOINT_OPTIONS: Final = {
    "s3": ("endpoint", "aws_endpoint_url_s3"),
    "gs": ("base_url",),
    "az": ("endpoint",),
}
_IN_HEADERS: Final = (
    *("AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN", "AWS_REGION", "AWS_DEFAULT_REGION"),
    *("GOOGLE_BEARER_TOKEN", "AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_TOKEN"),
)
"""obstore panics if one of them is not a valid part of a request."""


class BucketStore:
    """See :class:`~ottla.common.runtime.objects.BlockingStore`."""

    def __init__(self, url: BucketUrl) -> None:
        """Check the installation and the environment, without a request."""
        self.url: Final = url
        self.location: Final = url.base
        endpoint = _checked_endpoint(url)
        self._client = cache(partial(_new_client, url, endpoint))
        self._client("check")
        self._translator = Translator(url, endpoint, require_credentials(url, os.environ))
        self._is_checked = False
        self._is_s3 = self._sends_checksum = url.scheme == "s3"

    def get(self, name: str) -> memoryview:
        return memoryview(self._call("read", name, lambda: self._client("usual").get(name).bytes()))

    def put(self, name: str, content: Content) -> None:
        if failure := self._upload(name, content, "overwrite"):
            self._raise(failure, "write", name)

    def create(self, name: str, content: Content) -> bool:
        if (failure := self._upload(name, content, "create")) and not _exists(failure):
            self._raise(failure, "create", name)
        return failure is None

    def list(self, directory: str = "") -> Sequence[StoredObject]:
        def listing() -> builtins.list[StoredObject]:
            return [
                StoredObject(e["path"], e["size"], int(e["last_modified"].timestamp() * 1000))
                for page in self._client("usual").list(directory or None, chunk_size=1_000)
                for e in page
                if e["path"] != directory  # consoles make an empty object for a folder
            ]

        return sorted(self._call("list", directory, listing), key=lambda each: each.name)

    def children(self, directory: str = "") -> Sequence[str]:
        client = self._client("usual")
        found = self._call("list", directory, lambda: client.list_with_delimiter(directory or None))
        names = [f"{each}/" for each in found["common_prefixes"]]
        names += (each["path"] for each in found["objects"] if each["path"] != directory)
        return sorted(name.removeprefix(directory and f"{directory}/") for name in names)

    def delete(self, names: Sequence[str]) -> None:
        if not names:
            return
        self._check_once()
        # obstore stops at the first object that is denied, or missing outside S3.
        with suppress(ObjectDeniedError):
            if len(names) > 1 and self._delete(*names):
                return
        delete_each(names, self._delete)

    def check(self) -> None:
        # Any name will do. A rare one keeps the response short.
        self._call("list", "", lambda: self._client("check").list_with_delimiter("ottla-check"))
        self._is_checked = True

    def _delete(self, *names: str) -> bool:
        def delete() -> bool:
            with suppress(FileNotFoundError):
                self._client("usual").delete(builtins.list(names))
                return True
            return False

        return self._call("delete", names[0], delete)

    def _upload(self, name: str, content: Content, mode: _Mode) -> Failure | None:
        pieces = pieces_of(content)
        whole = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        kind = "upload" if len(whole) >= UPLOAD_BYTES_MIN else "usual"

        def attempt(*, has_checksum: bool) -> Failure | None:
            put = self._client(kind, has_checksum=has_checksum).put
            # An interrupted upload in parts would leave parts that no listing shows.
            result = _attempt(
                lambda: put(checked_name(name), whole, mode=mode, use_multipart=False)
            )
            return result if isinstance(result, Failure) else None

        self._check_once()
        has_checksum = self._sends_checksum
        first = attempt(has_checksum=has_checksum)
        if first is None or not self._is_s3 or _exists(first):
            return first
        if not first.response:  # a store may reject a large upload by closing the connection
            self._sends_checksum = not has_checksum
        if not first.is_rejection:
            return first
        second = attempt(has_checksum=not has_checksum)
        if second is None or _exists(second):
            self._sends_checksum = not has_checksum
        return first if second and second.cause is CHECKSUM else second

    def _check_once(self) -> None:
        """Some stores create a mistyped bucket at the first write."""
        if not self._is_checked:
            self.check()

    def _call[T](self, action: Action, name: str, call: Callable[[], T]) -> T:
        if isinstance(result := _attempt(call), Failure):
            self._raise(result, action, name)
        return result

    def _raise(self, failure: Failure, action: Action, name: str) -> NoReturn:
        error = self._translator.error(failure, action, name)
        if isinstance(error, ObjectDeniedError):
            self.check()  # the response is the same if the whole bucket is denied
        raise error


def _attempt[T](call: Callable[[], T]) -> T | Failure:
    """Return a failure instead of raising it, so that no traceback has the original's text."""
    from obstore.exceptions import BaseError  # noqa: PLC0415 -- an extra

    assert _requesting_pid() == os.getpid(), "a process that has used a bucket must not fork"
    try:
        return call()
    except (BaseError, OSError, ValueError) as error:
        return Failure(error)


@cache
def _requesting_pid() -> int:
    """Return the process that made the first request."""
    return os.getpid()


def _exists(failure: Failure) -> bool:
    """Whether the name was taken. Any other conflict is with a write that may yet fail."""
    return (
        failure.status in (HTTPStatus.PRECONDITION_FAILED, HTTPStatus.NOT_MODIFIED)
        or failure.code in ("BlobAlreadyExists", "UnauthorizedBlobOverwrite")
        or failure.cause is LOCKED
    )


def _checked_endpoint(url: BucketUrl) -> str:
    """Check the variables that go into requests, and return the endpoint; empty for the cloud's."""
    for name in _IN_HEADERS:
        is_used = name.partition("_")[0] == KEY_VARIABLES[url.scheme].partition("_")[0]
        if is_used and not re.fullmatch(r"[!-~]*", os.environ.get(name, "")):
            raise StoreRejectedError(
                f"{name} contains a space, a line break or another invalid character; remove it"
            )
    if url.endpoint:
        return url.endpoint
    for name in _ENDPOINT_VARIABLES[url.scheme]:
        if (endpoint := os.environ.get(name)) is not None:
            if not ENDPOINT.fullmatch(endpoint):
                raise StoreRejectedError(
                    f"{name} is not a valid endpoint; set it to https://HOST:PORT, without keys"
                )
            return endpoint
    return ""


def _new_client(url: BucketUrl, endpoint: str, kind: str, *, has_checksum: bool = False) -> _Client:
    try:
        from obstore import exceptions, store  # noqa: PLC0415 -- an extra
    except ModuleNotFoundError:
        raise StoreRejectedError(
            f"{url.base} needs the Python module obstore, which is not installed; "
            + how_to_install("buckets")
        ) from None
    credentials = require_credentials(url, os.environ)
    config = dict.fromkeys(_ENDPOINT_OPTIONS[url.scheme] if endpoint else (), endpoint.rstrip("/"))
    if url.region:
        config["region"] = url.region
    if url.scheme == "s3":
        config["conditional_put"] = "etag"  # whatever the environment has for other programs
    if has_checksum:
        config["checksum_algorithm"] = "sha256"  # the signature needs this hash anyway
    kinds: dict[str, Callable[..., _Client]]
    kinds = {"s3": store.S3Store, "gs": store.GCSStore, "az": store.AzureStore}
    options: dict[str, Any] = {**TIMEOUTS[kind], "allow_http": endpoint.startswith("http:")}
    with suppress(exceptions.BaseError, OSError, ValueError):  # their texts may quote a key
        return kinds[url.scheme](
            url.bucket,
            prefix=url.prefix or None,
            config=config,
            client_options=options,
            retry_config=RETRIES,
        )
    raise StoreRejectedError(f"cannot use the credentials for {url.base}: {credentials.problem()}")
