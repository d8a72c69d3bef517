"""Watches a broker's certificates: checks them, takes new ones, and warns before they expire.

The warning appears in the log, the metrics and the readiness probe, and is reported to the
controller for ``ottla cluster status``.

A defective certificate prevents the start. The exception is a broker that has served before and may
still work for some clients, such as those that do not verify host names: it starts, logs the
defect, and is not ready. A new certificate with a new defect is never loaded.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Final

from ottla.common.config.brokers.broker_config import BrokerConfig
from ottla.common.runtime.clock import Clock
from ottla.common.runtime.logging import Event, Severity, emit
from ottla.common.security.certificate_files import CertificateFiles, Current
from ottla.common.security.expiry import DAY_MS, CertificateValidity, day, validities
from ottla.model.errors import InvalidConfigError

if TYPE_CHECKING:
    from ottla.common.security.certificate_checks import Defect

CERTIFICATE_ENDS: Final = Event("tls.certificate_expiring", Severity.WARNING)
CERTIFICATE_ENDED: Final = Event("tls.certificate_expired", Severity.ERROR)
CERTIFICATES_RENEWED: Final = Event("tls.certificates_renewed")
"""New connections get them from now on."""
CERTIFICATES_REJECTED: Final = Event("tls.certificates_rejected", Severity.ERROR)
"""There are new files, and they cannot be used."""
CERTIFICATE_DEFECTIVE: Final = Event("tls.certificate_defective", Severity.ERROR)

LOOK_AGAIN_MS: Final = DAY_MS
"""A warning a day is seen and does not fill a log."""

FILES_INTERVAL_MS: Final = 5_000
"""Between two looks at whether the files have changed. Three calls of the system; who renews a
certificate sees soon that it was taken."""


def read_validities(files: CertificateFiles) -> list[CertificateValidity]:
    """Return when the certificates end; none without TLS. Waits for the disk."""
    tls = files.tls
    return [] if tls.certificate is None else validities(certificate=tls.certificate, ca=tls.ca)


class CertificateWatch:
    """Watches the certificates of one broker."""

    def __init__(
        self,
        found: Sequence[CertificateValidity],
        clock: Clock,
        *,
        files: CertificateFiles | None = None,
        renewed: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        """``found`` is empty without TLS; ``renewed`` is called when ``files`` have new ones."""
        self.validities = found
        self._clock = clock
        self._files = files
        self._renewed = renewed
        self._defects: Current[Sequence[Defect]] | None = None

    async def check(self, config: BrokerConfig, *, machine: str, has_served: bool) -> None:
        """Check the certificate now and at each reload; raises :exc:`InvalidConfigError`."""
        files = self._files
        if files is None:
            return
        from ottla.common.security.certificate_checks import defects_of  # noqa: PLC0415 -- large

        def checked() -> Sequence[Defect]:
            found = defects_of(config, machine=machine)
            if self._defects is None:
                rejected = [each.sentence for each in found if each.is_fatal or not has_served]
            else:
                rejected = [each.sentence for each in found if each not in self._defects()]
                rejected += self._out_of_date(read_validities(files))
            if rejected:
                raise InvalidConfigError("\n".join(rejected))
            return found

        self._defects = await asyncio.to_thread(files.use, checked)
        self._log_defects()

    @property
    def defect(self) -> str | None:
        """Why some clients cannot accept the certificate, if that is so."""
        defects = () if self._defects is None else self._defects()
        return next((f"{each.sentence[0].upper()}{each.sentence[1:]}." for each in defects), None)

    def _log_defects(self) -> None:
        for each in () if self._defects is None else self._defects():
            emit(CERTIFICATE_DEFECTIVE, reason=each.sentence)

    def _out_of_date(self, found: Sequence[CertificateValidity]) -> list[str]:
        now_ms = self._clock.wall_ms()
        return [each.sentence(now_ms) for each in found if each.has_ended(now_ms)] + [
            f"The certificate in {own.file} is not valid before {day(own.begins_ms)}; check the "
            "clocks of this machine and of the certificate authority."
            for own in found[:1]
            if now_ms < own.begins_ms
        ]

    @property
    def ends_ms(self) -> int:
        """When the first of them ends; 0 if there is none."""
        return min((validity.ends_ms for validity in self.validities), default=0)

    def why_useless(self) -> str | None:
        """Say which certificate is out of date or defective, if one is."""
        return next(iter(self._out_of_date(self.validities)), self.defect)

    def look(self) -> int:
        """Say what ends soon or has ended; return after how many milliseconds to look again."""
        now_ms = self._clock.wall_ms()
        self._log_defects()
        for validity in self.validities:
            if validity.is_ending(now_ms):
                event = CERTIFICATE_ENDED if validity.has_ended(now_ms) else CERTIFICATE_ENDS
                emit(event, file=validity.file, advice=validity.sentence(now_ms))
        coming = (
            validity.ends_ms - now_ms
            for validity in self.validities
            if not validity.has_ended(now_ms)
        )
        return min((*coming, LOOK_AGAIN_MS))

    async def run(self) -> None:
        """Look every day, when one ends and when there are new ones, until cancelled."""
        while True:
            again_ms = self._clock.now_ms() + self.look()
            while (left_ms := again_ms - self._clock.now_ms()) > 0:
                await asyncio.sleep(min(left_ms, FILES_INTERVAL_MS) / 1000)
                is_renewed = await self.reload()
                await self.review_connections()
                if is_renewed:
                    break

    async def review_connections(self) -> None:
        """Close the connections that the current files no longer vouch for."""
        files = self._files
        if files is None or files.connections is None:
            return
        with suppress(OSError):  # no descriptor is free; the next look does it
            if await asyncio.to_thread(files.connections.review, self._clock.wall_ms()):
                await asyncio.gather(*(drop() for drop in files.after_withdrawal))

    async def reload(self) -> bool:
        """Take new files if there are any; return whether there were."""
        files = self._files
        if files is None:
            return False
        try:
            if not await asyncio.to_thread(files.reload):
                return False
            self.validities = await asyncio.to_thread(read_validities, files)
        except InvalidConfigError as error:
            emit(CERTIFICATES_REJECTED, about=str(error), reason=str(error))
            return False
        emit(CERTIFICATES_RENEWED, end=day(self.ends_ms))
        if self._renewed is not None:
            await self._renewed()
        return True
