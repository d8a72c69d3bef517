"""Finds the credentials for a bucket in the environment, before any network call.

obstore reads each cloud's own variables. If they are incomplete, it silently asks the cloud's
metadata service, which elsewhere hangs or belongs to someone else. So that needs the URL's option
``credentials=machine``. The tables follow obstore's rules, which is why its version is pinned.
"""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from msgspec import Struct

from ottla.common.runtime.objects import StoreRejectedError
from ottla.model.store_location import BucketUrl

KEY_VARIABLES: Final = {
    "s3": "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    "gs": "GOOGLE_APPLICATION_CREDENTIALS",
    "az": "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
}
"""The usual ones, for messages."""


class _Kind(Struct, frozen=True):
    """Variables that together are credentials."""

    variables: tuple[str, ...]
    is_renewed: bool = False


_GOOGLE_FILES: Final = (
    "GOOGLE_SERVICE_ACCOUNT",
    "GOOGLE_SERVICE_ACCOUNT_PATH",
    "GOOGLE_APPLICATION_CREDENTIALS",
)
_KINDS: Final = {
    "s3": (
        _Kind(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")),
        _Kind(("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"), is_renewed=True),
        _Kind(("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",), is_renewed=True),
        _Kind(
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            is_renewed=True,
        ),
    ),
    "gs": (
        _Kind(("GOOGLE_BEARER_TOKEN",)),
        _Kind(("GOOGLE_SERVICE_ACCOUNT_KEY",), is_renewed=True),
        *(_Kind((name,), is_renewed=True) for name in _GOOGLE_FILES),
    ),
    "az": (
        _Kind(("AZURE_STORAGE_TOKEN",)),
        _Kind(("AZURE_STORAGE_ACCOUNT_KEY",)),
        _Kind(("AZURE_STORAGE_ACCESS_KEY",)),
        _Kind(
            ("AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_FEDERATED_TOKEN_FILE"), is_renewed=True
        ),
        _Kind(("AZURE_CLIENT_ID", "AZURE_TENANT_ID", "AZURE_CLIENT_SECRET"), is_renewed=True),
        _Kind(("AZURE_STORAGE_SAS_KEY",)),
        _Kind(("AZURE_STORAGE_SAS_TOKEN",)),
    ),
}
"""In the order in which obstore prefers them."""

_NOT_READ: Final = {
    "s3": (),
    "gs": ("GOOGLE_CREDENTIALS", "GOOGLE_OAUTH_ACCESS_TOKEN", "CLOUDSDK_CONFIG"),
    "az": (
        *("AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_KEY"),
        *("AZURE_CLIENT_CERTIFICATE_PATH", "AZURE_USERNAME", "AZURE_USE_AZURE_CLI"),
    ),
}
"""Variables that suffice for the clouds' own tools."""

_LOGINS: Final = {
    "s3": "AWS_PROFILE and ~/.aws are not read; to use a profile, first run: "
    'eval "$(aws configure export-credentials --format env)"',
    "gs": "To use your own account, first run: gcloud auth application-default login",
    "az": "The session of az login is not read",
}

_GCLOUD_LOGIN: Final = ".config/gcloud/application_default_credentials.json"
_UNSUPPORTED_TYPE: Final = re.compile(
    rb'"type"\s*:\s*"(external_account\w*|impersonated_service_account|gdch_service_account)"'
)
_TOKEN_REQUESTS: Final = {
    "s3": ("POST REDACTED", "/latest/api/token ", "/latest/meta-data/iam/"),
    "gs": ("performing token request", "getting token response"),
    "az": ("performing token request", "getting token response"),
}


class Credentials(Struct, frozen=True, kw_only=True):
    """Describes the credentials in use, without their secrets."""

    source: str
    """Where they come from, for messages."""
    is_renewed: bool = True
    """Whether obstore replaces a token that expires."""
    token_requests: tuple[str, ...] = ()
    """Words that identify a failed request for a token in obstore's errors."""
    file: Path | None = None
    """Google's JSON file."""

    def problem(self) -> str:
        """Return why obstore could not load them."""
        try:
            content = self.file.read_bytes() if self.file else b""
        except OSError as error:  # the variable may have a key in place of a path
            return f"the file of {self.source} cannot be read ({error.strerror}); correct its path"
        if found := _UNSUPPORTED_TYPE.search(content):
            return (
                f"{self.source} has the type {found[1].decode()}, which is not supported; use the "
                "key of a service account, or GOOGLE_BEARER_TOKEN"
            )
        return f"they are incomplete or malformed; check {self.source}, and related variables"


def require_credentials(url: BucketUrl, environment: Mapping[str, str]) -> Credentials:
    """Return those that obstore will use; :exc:`StoreRejectedError` if there are none."""
    if url.scheme == "az" and not environment.get("AZURE_STORAGE_ACCOUNT_NAME"):
        raise StoreRejectedError(
            f"{url.base} has no account{_why_none(url, environment)}; set "
            "AZURE_STORAGE_ACCOUNT_NAME"
        )
    kinds = [kind for kind in _KINDS[url.scheme] if environment.keys() >= set(kind.variables)]
    login = Path(environment.get("HOME", ""), _GCLOUD_LOGIN)
    has_login = url.scheme == "gs" and login.is_absolute() and login.is_file()
    is_complete = any(all(map(environment.get, kind.variables)) for kind in kinds)
    if not (is_complete or has_login or url.credentials == "machine"):
        raise StoreRejectedError(
            f"there are no credentials for {url.base}{_why_none(url, environment)}; set "
            f"{KEY_VARIABLES[url.scheme]}, or add the option credentials=machine to the URL to use "
            f"the role of a cloud machine. {_LOGINS[url.scheme]}"
        )
    requests = _TOKEN_REQUESTS[url.scheme]
    if kinds:
        return _described(kinds[0], environment, requests)
    if has_login:
        source = "gcloud's application default login"
        return Credentials(source=source, token_requests=requests, file=login)
    return Credentials(source="the machine's role", token_requests=requests)


def _described(
    kind: _Kind, environment: Mapping[str, str], requests: tuple[str, ...]
) -> Credentials:
    names, first = list(kind.variables), kind.variables[0]
    value = environment[first]
    # The id of a temporary key begins with ASIA.
    if first == "AWS_ACCESS_KEY_ID" and (value[:4] == "ASIA" or "AWS_SESSION_TOKEN" in environment):
        names.append("AWS_SESSION_TOKEN")
    *others, last = (name + " (which is empty)" * (not environment.get(name)) for name in names)
    return Credentials(
        source=f"{', '.join(others)} and {last}" if others else last,
        is_renewed=kind.is_renewed,
        token_requests=(f"{value} in ",) if first.endswith("_URI") else requests,
        file=Path(value) if first in _GOOGLE_FILES else None,
    )


def _why_none(url: BucketUrl, environment: Mapping[str, str]) -> str:
    """Name a variable that is set in vain, if there is one."""
    if name := next(filter(environment.get, _NOT_READ[url.scheme]), None):
        return f": {name} is not supported"
    sets = (kind.variables for kind in reversed(_KINDS[url.scheme]))
    nearest = max(sets, key=lambda names: sum(bool(environment.get(name)) for name in names))
    present = list(filter(environment.get, nearest))
    missing = [name for name in nearest if name not in present]
    return f": {present[0]} is set, but {missing[0]} is not" if present and missing else ""
