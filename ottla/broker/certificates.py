"""Reports when a broker's certificates expire, in its metrics and to the controller."""

import asyncio

from ottla.broker.certificate_watch import CertificateWatch, read_validities
from ottla.cluster.quorum.controller.registration import Membership
from ottla.common.metrics.registry import BrokerMetrics
from ottla.common.runtime.clock import Clock
from ottla.common.security.certificate_files import CertificateFiles


class BrokerCertificates:
    """The certificates of one broker; it has none until :meth:`load`."""

    def __init__(self, files: CertificateFiles, clock: Clock, metrics: BrokerMetrics) -> None:
        self._files = files
        self._clock = clock
        self._metrics = metrics
        self.watch = CertificateWatch((), clock)
        self.membership: Membership | None = None
        """Set once the broker has registered; renewals are then reported to the controller."""

    async def load(self) -> None:
        """Read the certificates, and replace ``watch`` with one that follows their renewals."""
        found = await asyncio.to_thread(read_validities, self._files)
        self.watch = CertificateWatch(found, self._clock, files=self._files, renewed=self._renewed)
        self._measure()

    def _measure(self) -> None:
        for validity in self.watch.validities:
            self._metrics.certificate_ends.labels(str(validity.file)).set(validity.ends_ms / 1000)

    async def _renewed(self) -> None:
        self._measure()
        if self.membership is not None:
            await self.membership.report_certificates(self.watch.ends_ms)
