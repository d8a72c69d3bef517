"""An object store in a bucket of S3, Google Cloud Storage or Azure, through obstore.

obstore's calls block without holding the GIL. Its first request starts threads, without which a
forked child would hang, so such a child fails an assertion instead.
"""

from __future__ import annotations

import builtins
import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import cache, partial
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, ClassVar, Final, Literal, TypeAlias, TypeVar

from ottla.model.limits import MIB
from ottla.model.store_location import ENDPOINT, BucketUrl
from ottla.runtime.bucket_credentials import KEY_VARIABLES, require_credentials
from ottla.runtime.bucket_errors import code_of, status_of, translated
from ottla.runtime.objects import (
    Content,
    StoredObject,
    StoreRejectedError,
    checked_name,
    pieces_of,
)

if TYPE_CHECKING:
    from obstore.store import AzureStore, GCSStore, S3Store

_Client: TypeAlias = "S3Store | GCSStore | AzureStore"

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

T = TypeVar("T")


class BucketStore:
    """See :class:`~ottla.runtime.objects.BlockingStore`."""

    _requesting_pid: ClassVar[int | None] = None

    def __init__(self, url: BucketUrl) -> None:
        """Check the installation and the environment, without a request."""
        self.location: Final = url.base
        self._url = url
        self._endpoint = _checked_endpoint(url)
        self._client = cache(partial(_new_client, url, self._endpoint))
        self._client("check")
        self._is_checked = False

    def get(self, name: str) -> memoryview:
        return memoryview(self._call(name, lambda: self._client("usual").get(name).bytes()))

    def put(self, name: str, content: Content) -> None:
        self._write(name, content, "overwrite")

    def create(self, name: str, content: Content) -> bool:
        return self._write(name, content, "create")

    def list(self, directory: str = "") -> Sequence[StoredObject]:
        def listing() -> builtins.list[StoredObject]:
            return [
                StoredObject(e["path"], e["size"], int(e["last_modified"].timestamp() * 1000))
                for page in self._client("usual").list(directory or None, chunk_size=1_000)
                for e in page
                if e["path"] != directory  # consoles make an empty object for a folder
            ]

        return sorted(self._call(directory, listing), key=lambda each: each.name)

    def children(self, directory: str = "") -> Sequence[str]:
        client = self._client("usual")
        found = self._call(directory, lambda: client.list_with_delimiter(directory or None))
        names = [f"{each}/" for each in found["common_prefixes"]]
        names += (each["path"] for each in found["objects"] if each["path"] != directory)
        return sorted(name.removeprefix(directory and f"{directory}/") for name in names)

    def delete(self, names: Sequence[str]) -> None:
        # S3 ignores missing objects. The others stop at the first.
        if names and not self._delete(names) and len(names) > 1:
            for name in names:
                self._delete([name])

    def check(self) -> None:
        # Any name will do. A rare one keeps the response short.
        self._call("", lambda: self._client("check").list_with_delimiter("ottla-check"))
        self._is_checked = True

    def _delete(self, names: Sequence[str]) -> bool:
        def delete() -> bool:
            with suppress(FileNotFoundError):
                self._client("usual").delete(builtins.list(names))
                return True
            return False

        self._check_once()
        return self._call(names[0], delete)

    def _write(self, name: str, content: Content, mode: Literal["create", "overwrite"]) -> bool:
        from obstore.exceptions import AlreadyExistsError  # noqa: PLC0415 -- an extra

        pieces = pieces_of(content)
        whole = pieces[0] if len(pieces) == 1 else b"".join(pieces)
        client = self._client("upload" if len(whole) >= UPLOAD_BYTES_MIN else "usual")

        def write() -> bool:
            try:  # an interrupted upload in parts would leave parts that no listing shows
                client.put(checked_name(name), whole, mode=mode, use_multipart=False)
            except AlreadyExistsError as error:
                # Any other conflict is with a write that may yet fail.
                is_conflict = status_of(str(error)) == HTTPStatus.CONFLICT
                if mode != "create" or (is_conflict and code_of(str(error)) != "BlobAlreadyExists"):
                    raise
                return False
            return True

        self._check_once()
        return self._call(name, write)

    def _check_once(self) -> None:
        """Some stores create a mistyped bucket at the first write."""
        if not self._is_checked:
            self.check()

    def _call(self, name: str, call: Callable[[], T]) -> T:
        from obstore.exceptions import BaseError  # noqa: PLC0415 -- an extra

        pid = BucketStore._requesting_pid = BucketStore._requesting_pid or os.getpid()
        assert pid == os.getpid(), "a process that has used a bucket must not fork"
        try:
            return call()
        except (BaseError, OSError, ValueError) as error:
            text = str(error)
        # Outside the handler, so that no traceback has the original's text.
        raise translated(text, self._url, self._endpoint, name)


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


def _new_client(url: BucketUrl, endpoint: str, kind: str) -> _Client:
    try:
        from obstore import exceptions, store  # noqa: PLC0415 -- an extra
    except ModuleNotFoundError:
        raise StoreRejectedError(
            f"{url.base} needs the Python module obstore, which is not installed; install it "
            "with: pip install 'ottla[buckets]'"
        ) from None
    require_credentials(url, os.environ)
    config = dict.fromkeys(_ENDPOINT_OPTIONS[url.scheme] if endpoint else (), endpoint.rstrip("/"))
    if url.region:
        config["region"] = url.region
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
    raise StoreRejectedError(
        f"the credentials for {url.base} are incomplete, malformed or unreadable; check "
        f"{KEY_VARIABLES[url.scheme]}, and related variables"
    )
