"""Checks that the environment has credentials for a bucket, before any network call.

obstore reads each cloud's own variables. If they are incomplete, it silently asks the cloud's
metadata service, which elsewhere hangs or belongs to someone else. So that needs the URL's option
``credentials=machine``. The tables follow obstore's rules, which is why its version is pinned.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final

from ottla.model.store_location import BucketUrl
from ottla.runtime.objects import StoreRejectedError

KEY_VARIABLES: Final = {
    "s3": "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    "gs": "GOOGLE_APPLICATION_CREDENTIALS",
    "az": "AZURE_STORAGE_ACCOUNT_NAME and AZURE_STORAGE_ACCOUNT_KEY",
}
"""The usual ones, for messages."""

_SUFFICIENT: Final = {
    "s3": (
        "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY",
        "AWS_WEB_IDENTITY_TOKEN_FILE AWS_ROLE_ARN",
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    ),
    "gs": (
        "GOOGLE_APPLICATION_CREDENTIALS",
        "GOOGLE_SERVICE_ACCOUNT",
        "GOOGLE_SERVICE_ACCOUNT_PATH",
        "GOOGLE_SERVICE_ACCOUNT_KEY",
        "GOOGLE_BEARER_TOKEN",
    ),
    "az": (
        "AZURE_STORAGE_ACCOUNT_KEY",
        "AZURE_STORAGE_ACCESS_KEY",
        "AZURE_STORAGE_SAS_KEY",
        "AZURE_STORAGE_SAS_TOKEN",
        "AZURE_STORAGE_TOKEN",
        "AZURE_CLIENT_ID AZURE_TENANT_ID AZURE_CLIENT_SECRET",
        "AZURE_CLIENT_ID AZURE_TENANT_ID AZURE_FEDERATED_TOKEN_FILE",
    ),
}
"""Each line is a set of variables that together are credentials."""

_GCLOUD_LOGIN: Final = ".config/gcloud/application_default_credentials.json"


def require_credentials(url: BucketUrl, environment: Mapping[str, str]) -> None:
    """Raise :exc:`StoreRejectedError` without credentials, unless the machine's are allowed."""
    if url.scheme == "az" and not environment.get("AZURE_STORAGE_ACCOUNT_NAME"):
        raise StoreRejectedError(f"{url.base} has no account; set AZURE_STORAGE_ACCOUNT_NAME")
    home = environment.get("HOME")
    if (
        url.credentials == "machine"
        or any(all(map(environment.get, each.split())) for each in _SUFFICIENT[url.scheme])
        or (url.scheme == "gs" and home and Path(home, _GCLOUD_LOGIN).is_file())
    ):
        return
    profile = (
        ". AWS_PROFILE and ~/.aws are not read; to use a profile, first run: "
        'eval "$(aws configure export-credentials --format env)"'
    )
    raise StoreRejectedError(
        f"there are no credentials for {url.base}; set {KEY_VARIABLES[url.scheme]}, or add the "
        "option credentials=machine to the URL to use the role of a cloud machine"
        + profile
        * (url.scheme == "s3")
    )
