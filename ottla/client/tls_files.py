"""Gives each new connection of a client the current content of its TLS files.

Files are replaced one at a time, and perhaps not atomically. While they cannot be used, the
previous credentials stay in use. Open connections are left alone.
"""

import logging
import time
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from ottla.client.settings import ConnectionSettings
from ottla.common.security.expiry import CertificateValidity, day, validities
from ottla.common.security.tls import stamps_of
from ottla.model.errors import InvalidConfigError

_log = logging.getLogger(__name__)


class Load[T](Protocol):
    """Makes credentials of files; raises :exc:`InvalidConfigError`."""

    def __call__(self, *, ca: Path | None, certificate: Path | None, key: Path | None) -> T: ...


class TlsFiles[T]:
    """Raises :exc:`InvalidConfigError` if the files cannot be used at first."""

    def __init__(self, settings: ConnectionSettings, load: Load[T]) -> None:
        self._files = ca, certificate, key = [
            None if location is None else Path(location).absolute()
            for location in (
                settings.ssl_ca_location,
                settings.ssl_certificate_location,
                settings.ssl_key_location,
            )
        ]
        self._load: Callable[[], T] = lambda: load(ca=ca, certificate=certificate, key=key)
        self._certificate, self._ca = certificate, ca
        self._stamps = stamps_of(self._files)
        self._credentials = self._load()
        self._validities: list[CertificateValidity] | None = None
        """Read when a connection fails, because that takes a large library."""
        self._rejection = ""

    def current(self) -> T:
        """Return the credentials; the same object until the files change. Waits for the disk."""
        if (stamps := stamps_of(self._files)) != self._stamps:
            try:
                self._credentials = self._load()
            except InvalidConfigError as error:
                if str(error) != self._rejection:
                    _log.warning("cannot use the new TLS files, still using the old: %s", error)
                self._rejection = str(error)
            else:
                self._stamps, self._validities, self._rejection = stamps, None, ""
        return self._credentials

    def explained(self, failure: str) -> str:
        """Return why a connection failed, with the files' defects; TLS does not report those."""
        now_ms = time.time_ns() // 1_000_000
        defects = "".join(
            f"; the certificate in {each.file} expired on {day(each.ends_ms)}: get a new one "
            "(ottla certs renew --out DIR)"
            for each in self._read_validities()
            if each.has_ended(now_ms)
        )
        if self._rejection:
            defects += f"; the TLS files have changed, but cannot be used: {self._rejection}"
        return failure if defects in failure else failure + defects

    def _read_validities(self) -> list[CertificateValidity]:
        if self._validities is None:
            try:
                self._validities = validities(certificate=self._certificate, ca=self._ca)
            except InvalidConfigError:
                return []
        return self._validities
