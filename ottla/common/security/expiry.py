"""When certificates expire, and whether to warn the operator.

Nothing looks wrong until a certificate expires, and then no client can connect. So there is a
warning period: the last thirty days, or the last fifth of a shorter validity.
"""

from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from ottla.model.errors import InvalidConfigError

DAY_MS: Final = 86_400_000
WARNING_DAYS_MAX: Final = 30
WARNING_PART: Final = 5

HOW_TO_RENEW: Final = (
    "renew it ('ottla certs renew --out DIR', if 'ottla certs create' made it); the broker reloads "
    "the file without a restart"
)


class CertificateValidity(NamedTuple):
    """From when until when the certificate in a file is good."""

    file: Path
    begins_ms: int
    ends_ms: int

    @property
    def warned_from_ms(self) -> int:
        """When the time of warning begins."""
        validity_ms = self.ends_ms - self.begins_ms
        return self.ends_ms - min(WARNING_DAYS_MAX * DAY_MS, validity_ms // WARNING_PART)

    def has_ended(self, now_ms: int) -> bool:
        """Return whether it is not accepted any more."""
        return now_ms >= self.ends_ms

    def is_ending(self, now_ms: int) -> bool:
        """Return whether it is time to renew it, or later."""
        return now_ms >= self.warned_from_ms

    def sentence(self, now_ms: int) -> str:
        """Say when it ends or ended, and what to do."""
        if self.has_ended(now_ms):
            return (
                f"The certificate in {self.file} expired on {day(self.ends_ms)}, and no client can "
                f"connect over TLS: {HOW_TO_RENEW}."
            )
        days = (self.ends_ms - now_ms) // DAY_MS
        return (
            f"The certificate in {self.file} expires on {day(self.ends_ms)}, in {days} days; after "
            f"that no client can connect over TLS: {HOW_TO_RENEW}."
        )


def day(at_ms: int) -> str:
    """Return the date, in UTC."""
    return datetime.fromtimestamp(at_ms / 1000, UTC).strftime("%Y-%m-%d")


def validities(*, certificate: Path | None, ca: Path | None) -> list[CertificateValidity]:
    """Return the validities of a broker's certificate and of the authorities that it trusts.

    Of a chain the part that ends first counts, of several authorities the one that ends last. What
    is no certificate is left out: the user of the file reports what is wrong with it.

    Raises :exc:`InvalidConfigError` if a file cannot be read. Waits for the disk.
    """
    found = [] if certificate is None else [min(_in(certificate), key=_end, default=None)]
    if ca is not None:
        found.append(max(_in(ca), key=_end, default=None))
    return [validity for validity in found if validity is not None]


def _end(validity: CertificateValidity) -> int:
    return validity.ends_ms


def _in(file: Path) -> list[CertificateValidity]:
    from cryptography import x509  # noqa: PLC0415 -- large, and of use only with TLS

    try:
        content = file.read_bytes()
    except OSError as error:
        raise InvalidConfigError(
            f"cannot read the certificate in {file}: {error.strerror}"
        ) from error
    try:
        certificates = x509.load_pem_x509_certificates(content)
    except ValueError:
        return []
    return [
        CertificateValidity(
            file, _milliseconds(each.not_valid_before_utc), _milliseconds(each.not_valid_after_utc)
        )
        for each in certificates
    ]


def _milliseconds(at: datetime) -> int:
    return int(at.timestamp()) * 1000
