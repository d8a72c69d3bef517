"""The password of a worker's REST interface, which ``Login.java`` checks.

A client of that interface acts with the worker's rights in the cluster and on its machine. So
the worker of a secured cluster makes up a password, in a file that only its own account can read.
Other accounts and machines get it through an environment variable.
"""

import base64
import os
import secrets
import socket
import tempfile
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.secrets import secrets_directory

PASSWORD_VARIABLE: Final = "OTTLA_CONNECT_PASSWORD"  # noqa: S105 -- a name
PASSWORD_SETTING: Final = "ottla.rest.password"  # noqa: S105 -- a name

_OTHER_LOGIN: Final = "BasicAuthSecurityRestExtension"


def password_file(environment: Mapping[str, str]) -> Path:
    """Return the file with the password of this account's workers."""
    return secrets_directory(environment).with_name("password")


def login_settings(worker: Mapping[str, str], environment: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that make a worker require its password, if it needs one."""
    if password := environment.get(PASSWORD_VARIABLE):
        return {PASSWORD_SETTING: password}
    is_secured = worker.get("security.protocol", "PLAINTEXT").upper() != "PLAINTEXT"
    if not is_secured or _OTHER_LOGIN in worker.get("rest.extension.classes", ""):
        return {}
    file = password_file(environment)
    try:
        with tempfile.NamedTemporaryFile("w", dir=file.parent) as new, suppress(FileExistsError):
            new.write(secrets.token_urlsafe(24))
            new.flush()
            os.fsync(new.fileno())
            file.hardlink_to(new.name)
        if password := file.read_text().strip():
            return {PASSWORD_SETTING: password}
    except OSError as error:
        raise ConnectError(
            f"cannot store the worker's password in {file}: {error.strerror}; set XDG_DATA_HOME to "
            "another directory"
        ) from error
    raise ConnectError(f"{file} has no password; delete it")


def authorization(host: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Return the header for a worker. The stored password never leaves this machine."""
    password = environment.get(PASSWORD_VARIABLE, "")
    if not password:
        with suppress(OSError, ValueError):
            stored = password_file(environment).read_text().strip()
            family = socket.AF_INET6 if ":" in host else socket.AF_INET
            with socket.socket(family) as probe:
                probe.bind((host, 0))  # fails for another machine's address
            password = stored
    login = base64.b64encode(f"ottla:{password}".encode()).decode()
    return {"Authorization": f"Basic {login}"} if password else {}
