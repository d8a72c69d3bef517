"""What the service checks in a trial: whether its brokers could start.

These checks run as the service, with its user, variables and sandbox (:mod:`.trial`). They change
nothing and open no port, so the real service may be running meanwhile.
"""

import os
import socket
import sys
import sysconfig
from collections.abc import Mapping
from pathlib import Path

from ottla.broker.access_parts import tokens_of
from ottla.cli.deployment.checks import check_has_data, not_writable
from ottla.cli.deployment.layout import USER, Layout, broker_settings
from ottla.cli.failure import CommandError
from ottla.cli.server.options import load
from ottla.common.config.brokers.archive_settings import ARCHIVE_LOCATION
from ottla.common.config.brokers.settings import SETTINGS
from ottla.common.config.brokers.sources import Found
from ottla.common.config.brokers.values import FilePath
from ottla.common.runtime.objects import StoreError
from ottla.common.runtime.posix import PosixFileSystem
from ottla.common.runtime.stores import open_blocking_store
from ottla.common.security.broker_secret import load_secret
from ottla.common.security.certificates import checked_credential, expiry_ms
from ottla.common.security.expiry import day
from ottla.common.security.identity import BROKER_NAME_PREFIX
from ottla.model.errors import InvalidConfigError, OttlaError
from ottla.storage.directory.checkpoints import read_meta_properties


def check_can_start(layout: Layout, now_ms: int, *, with_files: bool = True) -> None:
    """Raise :exc:`CommandError` or :exc:`OttlaError` if a broker would not start.

    Before the first installation, only the program and the user's own settings exist.
    ``with_files`` includes the files that the brokers have created in their directories.
    """
    _check_program()
    for path in (layout.configuration, layout.settings, layout.installation):
        if os.path.lexists(path):
            _check_readable(path)
    if (installation := layout.installed()) is None:
        return
    _check_writable(layout.data, layout)
    for directory in map(layout.directory, installation.broker_ids):
        _check_writable(directory, layout)
    check_has_data(installation, layout)
    _check_resolves(installation.server_name)
    all_settings = broker_settings(installation, layout)
    for broker_id, settings in zip(installation.broker_ids, all_settings, strict=True):
        _check_settings(settings, layout)
        _check_certificate(f"{BROKER_NAME_PREFIX}{broker_id}", layout, now_ms)
        if with_files:
            _check_directory(layout.directory(broker_id), layout)


def _check_program() -> None:
    """Brokers import some packages only when they need them, so all must be readable."""
    if sys.prefix != sys.base_prefix:
        for package in Path(sysconfig.get_path("purelib")).iterdir():
            if package.is_dir() and not os.access(package, os.R_OK | os.X_OK):
                raise CommandError(
                    f"the user {USER} cannot read {package}; run: sudo chmod -R a+rX {sys.prefix}"
                )
    import ottla.cli.server.run_broker  # noqa: F401, PLC0415 -- whether it can be imported


def _check_settings(settings: Mapping[str, str], layout: Layout) -> None:
    """Open the files and the archive that a broker's settings name. No bucket is contacted."""
    flags = [Found(key, text, str(layout.installation)) for key, text in settings.items()]
    config = load(layout.sources(), flags=flags)
    for key, text in config.values.items():
        if text and key != "log.dir" and isinstance(SETTINGS[key].kind, FilePath):
            _check_readable(Path(text).expanduser())
    load_secret(config.inter_broker)
    tokens_of(config)
    try:
        if location := config.values.get(ARCHIVE_LOCATION):
            open_blocking_store(location)
    except (InvalidConfigError, StoreError) as error:
        raise CommandError(
            f"{ARCHIVE_LOCATION} cannot be used: {error}. The service reads its variables from "
            f"{layout.configuration / 'server.env'}"
        ) from error


def _check_readable(path: Path) -> None:
    try:
        os.close(os.open(path, os.O_RDONLY | os.O_NONBLOCK))
    except OSError as error:
        remedy = (
            f"run: sudo chgrp {USER} {path} && sudo chmod g+rX {path}"
            if isinstance(error, PermissionError) and os.path.exists(path)  # noqa: PTH110 -- never raises
            else "the service sees neither home directories nor /tmp, so keep its files in "
            "/etc/ottla, where installing the join file also restores the certificates"
        )
        raise CommandError(
            f"the user {USER} cannot read {path} ({error.strerror}); {remedy}"
        ) from None


def _check_resolves(name: str) -> None:
    try:
        socket.getaddrinfo(name, None)
    except OSError, UnicodeError:
        raise CommandError(
            f"{name} does not resolve for the user {USER}; add it to DNS or /etc/hosts, and make "
            "/etc/hosts and /etc/resolv.conf readable for all users"
        ) from None


def _check_certificate(name: str, layout: Layout, now_ms: int) -> None:
    file, remedy = layout.credential(name), "repeat the plan, and install the new join file"
    content = file.read_bytes()
    try:
        checked_credential(content, name, layout.authorities.read_bytes())
    except InvalidConfigError, ValueError:
        raise CommandError(f"{file} or {layout.authorities} is damaged; {remedy}") from None
    if (ends_ms := expiry_ms(content)) <= now_ms:
        raise CommandError(f"the certificate in {file} expired on {day(ends_ms)}; {remedy}")


def _check_directory(directory: Path, layout: Layout) -> None:
    for parent, directories, files in os.walk(directory):
        for name in (*directories, *files):
            _check_writable(Path(parent, name), layout)
    try:
        read_meta_properties(PosixFileSystem(), directory)
    except OttlaError as error:
        raise CommandError(str(error)) from error


def _check_writable(path: Path, layout: Layout) -> None:
    # A running broker may just have deleted the file.
    if not os.access(path, os.R_OK | os.W_OK) and os.path.lexists(path):
        raise not_writable(path, layout)
